/**
 * The `skein/lab` entry point: runs ordinary TypeScript in the deterministic simulator, with the real clock,
 * randomness, timers and I/O replaced. Start with `simulate.ts`.
 *
 * Guarantees: (1) sandboxed code gets the clock, randomness and timers of its simulated process, however it imports
 * them; (2) real I/O throws at the call site, and fails the run even if the error is swallowed; (3) outside code, such
 * as the test runner, is unaffected, and all globals are restored; (4) a failure reports its seed and a command to
 * reproduce it; (5) Skein's own code may use only the World.
 * Never: intercepts references captured earlier, such as `const { now } = Date`.
 * Source: FoundationDB's simulation (Zhou et al., SIGMOD 2021); the workflow sandbox of Temporal's TypeScript SDK.
 */
import { observe } from './observed.ts'
import { simulate } from './simulate.ts'

export * from '../checkers/index.ts'
export * from '../index.ts'
export { SimulationFailed } from './failure.ts'
export { guarded } from './guard.ts'
export type { Faults } from './fault-injection.ts'
export type { Held, Observed, ObserveOptions } from './observed.ts'
export type { Process, ProcessWorld, Scene } from './scene.ts'
export type { Simulated, SimulateOptions } from './simulate.ts'

/** Simulates an application under faults, and checks what it observed. */
export const lab: { readonly simulate: typeof simulate; readonly observe: typeof observe } = { simulate, observe }
