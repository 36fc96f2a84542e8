import type { Data } from './index.js';

export function toBytes(value: Data): Uint8Array;
export function toBase64(value: Data): string;
export function fromBase64(text: string): Uint8Array;
export function endOfPrefix(prefix: Data): Uint8Array;
export function compare(a: Uint8Array, b: Uint8Array): number;
