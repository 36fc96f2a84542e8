import type { Time } from './time.js';

export function pauses(time: Time): { next(): number; reset(): void };
export function sleep(ms: number, time: Time, signal?: AbortSignal): Promise<void>;
