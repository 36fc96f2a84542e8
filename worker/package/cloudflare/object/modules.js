// The wasm modules of a Durable Object, which the platform has compiled at the deployment.

/// <reference path="../platform.d.ts" />

import { instantiate as instantiateSidecar } from '../../generated/kvorum_sidecar.js';
import sidecarModule from '../../generated/kvorum_sidecar_bg.wasm';
import { instantiate as instantiateMember } from '../../generated/kvorum_worker.js';
import memberModule from '../../generated/kvorum_worker_bg.wasm';

/** Makes an instance of the member's module. */
export const loadMember = () => instantiateMember(memberModule);

/** Makes an instance of the sidecar's module. */
export const loadSidecar = () => instantiateSidecar(sidecarModule);
