// Reads a Kvorum member's log (see docs/format.md) for etcd's robustness tests, which compare the
// clients' histories with the members' logs. This file is added to etcd's report package, and
// replaces its ReadWAL.

package report

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	segmentHeader = 48
	batchHeader   = 40
	recordHeader  = 5
	// hardStateSlot holds raft's term, vote and commit index.
	hardStateSlot = 3
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errMalformed = errors.New("a record of the log is malformed")
)

// kvorumLog is the state after replaying the records read so far.
type kvorumLog struct {
	state   *raftpb.HardState
	entries map[uint64]*raftpb.Entry
}

// ReadWAL returns the hard state and the entries of a member's log, with requests in etcd's format.
func ReadWAL(lg *zap.Logger, dir string) (*raftpb.HardState, []*raftpb.Entry, error) {
	// Segment numbers are zero-padded, so Glob returns them in order.
	segments, err := filepath.Glob(filepath.Join(dir, "log-*"))
	if err != nil {
		return nil, nil, err
	}
	log := kvorumLog{state: &raftpb.HardState{}, entries: map[uint64]*raftpb.Entry{}}
	for _, segment := range segments {
		data, err := os.ReadFile(segment)
		if err == nil {
			err = log.readSegment(data)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", segment, err)
		}
	}
	entries, err := log.inEtcdsForm()
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", dir, err)
	}
	lg.Info("read a log", zap.String("dir", dir), zap.Int("entries", len(entries)))
	return log.state, entries, nil
}

// readSegment stops at the first incomplete batch, because the member may still be writing it.
func (log *kvorumLog) readSegment(data []byte) error {
	if len(data) < segmentHeader {
		return nil // created in advance, and still empty
	}
	for data = data[segmentHeader:]; len(data) >= batchHeader && string(data[:4]) == "KvBt"; {
		size := int(binary.LittleEndian.Uint32(data[4:]))
		end := batchHeader + (size+7)/8*8
		if end > len(data) {
			return nil
		}
		sum := binary.LittleEndian.Uint32(data[32:])
		if crc32.Checksum(data[batchHeader:end], castagnoli) != sum {
			return nil
		}
		if err := log.readRecords(data[batchHeader : batchHeader+size]); err != nil {
			return err
		}
		data = data[end:]
	}
	return nil
}

func (log *kvorumLog) readRecords(data []byte) error {
	for len(data) > 0 {
		if len(data) < recordHeader {
			return errMalformed
		}
		end := recordHeader + int(binary.LittleEndian.Uint32(data[1:]))
		if end > len(data) {
			return errMalformed
		}
		if err := log.apply(data[0], data[recordHeader:end]); err != nil {
			return err
		}
		data = data[end:]
	}
	return nil
}

func (log *kvorumLog) apply(kind byte, value []byte) error {
	if kind == 2 {
		return log.set(value)
	}
	if len(value) < 8 {
		return errMalformed
	}
	index := binary.LittleEndian.Uint64(value)
	switch kind {
	case 1:
		log.dropFrom(index)
		entry := &raftpb.Entry{}
		log.entries[index] = entry
		return proto.Unmarshal(value[8:], entry)
	case 3: // Cut: the log was compacted. Keep the older entries for the comparison.
		return nil
	case 4: // Reset: the log continues after a snapshot.
		log.dropFrom(index)
		return nil
	}
	return fmt.Errorf("a record of the unknown kind %d", kind)
}

func (log *kvorumLog) set(value []byte) error {
	if len(value) == 0 {
		return errMalformed
	}
	if value[0] != hardStateSlot {
		return nil
	}
	log.state = &raftpb.HardState{}
	return proto.Unmarshal(value[1:], log.state)
}

// dropFrom drops an entry and those that follow it.
func (log *kvorumLog) dropFrom(index uint64) {
	for ; log.entries[index] != nil; index++ {
		delete(log.entries, index)
	}
}

// inEtcdsForm returns the translated entries in order. It fails if a request was logged twice.
func (log *kvorumLog) inEtcdsForm() ([]*raftpb.Entry, error) {
	entries := make([]*raftpb.Entry, 0, len(log.entries))
	seen := map[string]uint64{}
	for _, index := range slices.Sorted(maps.Keys(log.entries)) {
		entry := log.entries[index]
		entries = append(entries, entry)
		if entry.GetType() != raftpb.EntryNormal || len(entry.Data) == 0 {
			continue
		}
		id, data, err := translate(entry.Data)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", index, err)
		}
		if before, twice := seen[id]; twice && id != "" {
			return nil, fmt.Errorf("entries %d and %d are the same request", before, index)
		}
		seen[id] = index
		entry.Data = data
	}
	if len(entries) == 0 {
		return nil, errors.New("the log has no entries")
	}
	return entries, nil
}

// translate returns the id of a Command (crates/member/node/src/state/command) and its request in etcd's
// format. The request is nil if the tests do not compare its type.
func translate(command []byte) (string, []byte, error) {
	fields, err := messages(command)
	if err != nil {
		return "", nil, err
	}
	id := string(fields[1])
	calls, err := messages(fields[2])
	if err != nil {
		return id, nil, err
	}
	for call, message := range calls {
		request := &pb.InternalRaftRequest{}
		if into := etcdsField(request, call); into != nil {
			if err := proto.Unmarshal(message, into); err != nil {
				return id, nil, err
			}
			data, err := proto.Marshal(request)
			return id, data, err
		}
	}
	return id, nil, nil
}

// messages returns the length-delimited fields of a protobuf message, by field number.
func messages(data []byte) (map[protowire.Number][]byte, error) {
	fields := map[protowire.Number][]byte{}
	for len(data) > 0 {
		number, kind, tag := protowire.ConsumeTag(data)
		if tag < 0 {
			return nil, protowire.ParseError(tag)
		}
		size := protowire.ConsumeFieldValue(number, kind, data[tag:])
		if size < 0 {
			return nil, protowire.ParseError(size)
		}
		if kind == protowire.BytesType {
			fields[number], _ = protowire.ConsumeBytes(data[tag:])
		}
		data = data[tag+size:]
	}
	return fields, nil
}

// etcdsField allocates the field of request that matches a call's tag in crates/member/api/src/session.rs.
func etcdsField(request *pb.InternalRaftRequest, call protowire.Number) proto.Message {
	switch call {
	case 2:
		request.Put = &pb.PutRequest{}
		return request.Put
	case 3:
		request.DeleteRange = &pb.DeleteRangeRequest{}
		return request.DeleteRange
	case 4:
		request.Txn = &pb.TxnRequest{}
		return request.Txn
	case 5:
		request.Compaction = &pb.CompactionRequest{}
		return request.Compaction
	case 20:
		request.LeaseGrant = &pb.LeaseGrantRequest{}
		return request.LeaseGrant
	case 21:
		request.LeaseRevoke = &pb.LeaseRevokeRequest{}
		return request.LeaseRevoke
	}
	return nil
}
