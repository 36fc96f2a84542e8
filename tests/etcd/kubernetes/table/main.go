// Command table writes crates/cli/k8s/src/table.in from the Go types and the discovery documents of the
// Kubernetes release in go.mod. crates/cli/k8s/src/table.rs describes the format.
//
//	go run -C tests/etcd/kubernetes ./table
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
)

const output = "../../../crates/cli/k8s/src/table.in"

// The letters of the types that have a JSON form of their own.
var special = map[string]string{
	"Time": "t", "MicroTime": "m", "Quantity": "q", "IntOrString": "o",
	"RawExtension": "j", "FieldsV1": "j", "ExtraValue": "x",
}

// The messages, and the index of each. Versions of a kind share those that are equal.
var (
	messages []string
	indexes  = map[string]int{}
)

func main() {
	listed := must(exec.Command("go", "mod", "download", "-json", "k8s.io/kubernetes").Output())
	var module struct{ Dir, Version string }
	check(json.Unmarshal(listed, &module))
	lines, stored := resources(module.Dir)
	// The table's reader expects the metadata first.
	message(reflect.TypeFor[meta.ObjectMeta]())
	lines = append(lines, kinds(stored)...)
	text := fmt.Sprintf("%s\n%s\n%s\n", module.Version, strings.Join(lines, "\n"), strings.Join(messages, "\n"))
	check(os.WriteFile(output, []byte(text), 0o644))
}

// resources returns the lines of the resources that are stored, and the names of their kinds.
func resources(dir string) ([]string, map[string]bool) {
	var lines []string
	// The API server stores this kind for itself.
	stored := map[string]bool{"RangeAllocation": true}
	for _, path := range must(filepath.Glob(filepath.Join(dir, "api/discovery/api*__v*.json"))) {
		var list meta.APIResourceList
		check(json.Unmarshal(must(os.ReadFile(path)), &list))
		group := must(schema.ParseGroupVersion(list.GroupVersion)).Group
		for _, resource := range list.APIResources {
			if strings.Contains(resource.Name, "/") || !slices.Contains(resource.Verbs, "watch") {
				continue
			}
			scope := "cluster"
			if resource.Namespaced {
				scope = "namespace"
			}
			name := strings.TrimSuffix(resource.Name+"."+group, ".")
			words := append([]string{"R", name, resource.Kind, scope}, resource.ShortNames...)
			lines = append(lines, strings.Join(words, " "))
			stored[resource.Kind] = true
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines), stored
}

// kinds returns a line for each version of the stored kinds, also those that are no longer served.
func kinds(stored map[string]bool) []string {
	types := map[string]reflect.Type{}
	var names []string
	for kind, goType := range scheme.Scheme.AllKnownTypes() {
		if stored[kind.Kind] {
			name := fmt.Sprintf("K %s %s", kind.GroupVersion(), kind.Kind)
			types[name], names = goType, append(names, name)
		}
	}
	slices.Sort(names)
	for n, name := range names {
		names[n] = fmt.Sprintf("%s %d", name, message(types[name]))
	}
	return names
}

// message adds a struct, after those that it contains, and returns its index.
func message(goType reflect.Type) int {
	words, last := []string{"M"}, 0
	for n := range goType.NumField() {
		field := goType.Field(n)
		var number int
		_, rest, _ := strings.Cut(field.Tag.Get("protobuf"), ",")
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if _, err := fmt.Sscanf(rest, "%d", &number); err != nil {
			if !field.Anonymous || field.Name != "TypeMeta" {
				log.Fatalf("%s.%s has no number in protobuf", goType, field.Name)
			}
			continue
		}
		if name == "" && !field.Anonymous {
			name = field.Name
		}
		word := name + presence(field.Type, options) + shape(field.Type, goType)
		if number != last+1 {
			word = fmt.Sprintf("%d=%s", number, word)
		}
		words, last = append(words, word), number
	}
	line := strings.Join(words, " ")
	if _, isKnown := indexes[line]; !isKnown {
		indexes[line], messages = len(messages), append(messages, line)
	}
	return indexes[line]
}

// presence returns the sign for what encoding/json does with a field that is not set.
func presence(goType reflect.Type, options string) string {
	isOmitted := strings.Contains(options, "omitzero") ||
		strings.Contains(options, "omitempty") && goType.Kind() != reflect.Struct
	switch isPointer := goType.Kind() == reflect.Pointer; {
	case isPointer && isOmitted:
		return "?"
	case isPointer:
		return "~"
	case isOmitted:
		return ":"
	}
	return "!"
}

// shape returns the sign for the type of a field in the struct parent.
func shape(goType, parent reflect.Type) string {
	if goType == parent {
		return "^"
	}
	if letter, isSpecial := special[goType.Name()]; isSpecial {
		return letter
	}
	if reflect.PointerTo(goType).Implements(reflect.TypeFor[json.Marshaler]()) {
		log.Fatalf("%s has a JSON form of its own", goType)
	}
	switch goType.Kind() {
	case reflect.Pointer:
		return shape(goType.Elem(), parent)
	case reflect.String:
		return "s"
	case reflect.Bool:
		return "b"
	case reflect.Int32, reflect.Int64:
		return "i"
	case reflect.Struct:
		return fmt.Sprint(message(goType))
	case reflect.Map:
		return "{" + shape(goType.Elem(), parent)
	case reflect.Slice:
		if goType.Elem().Kind() == reflect.Uint8 {
			return "y"
		}
		return "[" + shape(goType.Elem(), parent)
	}
	log.Fatalf("%s has no letter", goType)
	return ""
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
