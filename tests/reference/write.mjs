// Writes the reference of the npm package, a page for each entry point: `node write.mjs DIR`.

import { readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

import { Application, Converter, TSConfigReader } from 'typedoc';
import { load as markdown } from 'typedoc-plugin-markdown';

import { makePlain } from './plain.mjs';
import { CompactTheme, withFormattedTypes } from './theme.mjs';

const out = resolve(process.argv[2]);
process.chdir(fileURLToPath(new URL('.', import.meta.url)));

const PACKAGE = '../../worker/package';
const { exports } = JSON.parse(readFileSync(`${PACKAGE}/package.json`, 'utf8'));
// The entries `…/client` only repeat a part of another one.
const entryPoints = Object.entries(exports)
  .filter(([name, { types }]) => types && !/\/client$|\.wasm$/.test(name))
  .map(([, { types }]) => join(PACKAGE, types.default ?? types));

const app = await Application.bootstrapWithPlugins(
  {
    plugin: [markdown],
    entryPoints,
    out,
    name: 'kvorum',
    readme: 'none',
    logLevel: 'Warn',
    // The tests check the types.
    skipErrorChecking: true,
    disableSources: true,
    excludeExternals: true,
    externalPattern: ['**/node_modules/**', '**/workers.d.ts'],
    sort: ['source-order'],
    groupOrder: ['Functions', 'Clients', 'Errors', 'Classes', 'Variables', 'Properties', '*'],
    theme: 'compact',
    useHTMLAnchors: true,
    anchorPrefix: 'api-',
    expandObjects: true,
    tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true },
    router: 'module',
    flattenOutputFiles: true,
    hidePageHeader: true,
    hideBreadcrumbs: true,
    useCodeBlocks: true,
    expandParameters: true,
    parametersFormat: 'table',
    propertiesFormat: 'table',
    typeDeclarationFormat: 'table',
  },
  [new TSConfigReader()],
);
app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => makePlain(project));
app.renderer.defineTheme('compact', CompactTheme);
const project = await app.convert();
app.validate(project);
await app.generateOutputs(project);
// docs/README.md has the list of pages.
rmSync(join(out, 'README.md'));
for (const page of readdirSync(out).map((name) => join(out, name))) {
  // TypeDoc would copy the target of a relative link.
  const text = readFileSync(page, 'utf8').replace('*Errors*', '[Errors](../errors.md)');
  writeFileSync(page, await withFormattedTypes(text));
}
if (app.logger.hasErrors() || app.logger.hasWarnings()) process.exitCode = 1;
