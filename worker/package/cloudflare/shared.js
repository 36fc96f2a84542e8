// @ts-nocheck
// The wasm modules, and the code that a store shares with the members of a cluster. The build copies
// these files here, so the type checker reads shared.d.ts instead.

import { instantiate as instantiateSidecar } from '../kvorum_sidecar.js';
import sidecarModule from '../kvorum_sidecar_bg.wasm';
import { instantiate as instantiateMember } from '../kvorum_worker.js';
import memberModule from '../kvorum_worker_bg.wasm';

export { Host } from '../host.js';
export { Consoles } from './shared/consoles.js';
export { SqlFiles } from './shared/files.js';
export { sharedInstance } from './shared/instances.js';
export { padded } from './shared/padding.js';
export { Services, line, values } from './shared/services.js';
export { openSidecar } from './shared/sidecar.js';

export const loadMember = () => instantiateMember(memberModule);
export const loadSidecar = () => instantiateSidecar(sidecarModule);
