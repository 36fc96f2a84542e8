// A compact layout: a function is its signatures, its text, and links to the types that it names.

import { format } from 'prettier';
import { ReflectionKind, makeRecursiveVisitor } from 'typedoc';
import { MarkdownTheme } from 'typedoc-plugin-markdown';

export class CompactTheme extends MarkdownTheme {
  getRenderContext(page) {
    const context = super.getRenderContext(page);
    const { partials } = context;
    const link = (target) => `[\`${target.name}\`](${context.urlTo(target)})`;
    const links = (label, targets) =>
      targets.length > 0 ? `${label}: ${targets.map(link).join(', ')}\n\n` : '';

    partials.signatures = ({ signatures, comment }) => {
      const texts = [comment, ...signatures.map((signature) => signature.comment)].filter(Boolean);
      return [
        signatures
          .map((signature) => partials.signatureTitle(signature))
          .join('\n')
          .replaceAll('```\n```ts\n', ''),
        ...new Set(texts.map((text) => partials.comment(text))),
        ...signatures
          .filter(hasDocumentedFields)
          .map(({ parameters }) => partials.parametersTable(parameters)),
        links('Types', typesOf(signatures)),
      ].join('\n\n');
    };

    // TypeDoc marks an `@example` as `ts`, which `withFormattedTypes` takes for a declaration.
    const { comment } = partials;
    partials.comment = (...args) => comment(...args).replaceAll('```ts\n', '```js\n');

    partials.hierarchy = ({ types, isTarget }) =>
      isTarget ? '' : `Extends ${types.map((type) => partials.someType(type)).join(' and ')}.`;

    // The entry point, and each type with methods, begins with links to its parts.
    const { body } = partials;
    partials.body = (model, options) => {
      const groups = (model.groups ?? []).filter(({ title }) => title !== 'Properties');
      return (
        groups.map(({ title, children }) => links(title, children)).join('') + body(model, options)
      );
    };
    return context;
  }

  render(page) {
    const text = super
      .render(page)
      .replace(/^(#### (Properties|Methods)|\*\*\*)\n\n/gm, '')
      .replace(/^##### /gm, '#### ')
      .replace(/^\| <a id="[^"]*"><\/a>/gm, '|')
      .replace(/ +$/gm, '');
    return `<!-- \`cargo xtask fix\` writes this page from the package's types. -->\n\n${text}`;
  }
}

/** Formats the declarations in a page. Prettier reads a method only within an interface. */
export async function withFormattedTypes(text) {
  const options = {
    parser: 'typescript',
    printWidth: 82,
    singleQuote: true,
    objectWrap: 'collapse',
  };
  for (const [block, code] of text.matchAll(/^```ts\n(.*?)^```/gms)) {
    const formatted = /^(function|type|const) /.test(code)
      ? await format(code.replace(/^const default:/, 'const worker:'), options)
      : (
          await format(`interface I {${code.replace(/^optional (\w+)\??/, '$1?')}}`, options)
        ).replace(/^\S.*\n|^ {2}/gm, '');
    text = text.replace(block, () => `\`\`\`ts\n${formatted}\`\`\``);
  }
  return text;
}

const hasDocumentedFields = ({ parameters = [] }) =>
  parameters.some(({ type }) => type.declaration?.children?.some(({ comment }) => comment));

function typesOf(signatures) {
  const found = new Set();
  const visitor = makeRecursiveVisitor({
    reference: ({ reflection }) =>
      reflection?.kindOf(ReflectionKind.SomeExport) && found.add(reflection),
    reflection: ({ declaration }) => visit(declaration.signatures ?? declaration.children),
  });
  function visit(reflections = []) {
    for (const { parameters, type } of reflections) {
      visit(parameters);
      type?.visit(visitor);
    }
  }
  visit(signatures);
  return [...found];
}
