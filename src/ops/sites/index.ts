/**
 * The agent that links an available space with the same space in another cluster (site). It turns anti-entropy into
 * one-way bundles, which a carrier moves as files. Start with `agent.ts`; `outbox.ts` has the argument for convergence.
 *
 * Guarantees: (1) whatever the carrier loses, repeats, delays or reorders, each replica has a causally closed set of
 * writes; (2) sites converge if bundles keep arriving both ways; (3) the agent can be killed at any time, and its
 * directory is a cache; (4) a refused file changes nothing, and a file that the link did not write is never deleted.
 * Never: waits for the other site; keeps state in servers; does I/O or cryptography itself, so that it runs in the
 * simulator. Source: Almeida et al., "Delta State Replicated Data Types" (2018), for delta intervals.
 */
export type { Agent, LinkStatus } from './agent.ts'
export { openAgent } from './agent.ts'
export type { AgentContext, LinkCipher } from './context.ts'
export { MAX_BUNDLE_BYTES } from './context.ts'
export { joinSpace, markSpace } from './marker.ts'
