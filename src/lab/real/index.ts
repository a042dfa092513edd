/**
 * Chaos tests of real processes: runs a cluster on loopback or on hosts in network namespaces, injects faults, and
 * checks the clients' history. Start with `chaos.ts`.
 *
 * Guarantees: (1) the fault plan depends only on the seed and the cluster's shape, though its effects also depend on
 * the machine; (2) every child process is killed through its own handle, even if this process dies; (3) an unknown
 * outcome is recorded as unknown; (4) memory is bounded: the history is streamed to a file, up to a stated number of
 * operations.
 * Never: touches a process that it did not start; changes the machine's network, or listens there on any address but
 * 127.0.0.1.
 * Source: Jepsen (Kingsbury), its nemeses and generators; Shopify's Toxiproxy for stream faults.
 */
export { type ChaosOptions, startChaos } from './chaos.ts'
export { CLI } from './command-lines.ts'
export { isIsolated, runIsolated } from './isolation.ts'
export { type ChaosResult, type ChaosVerdict } from './report.ts'
export { drawPlan, type RealFault, type PlannedFault, type Shape } from './plan.ts'
export { type Effect, openProxy, type Proxy } from './proxy.ts'
export { deploy, type Deployment, TARGETS, type TargetName } from './targets.ts'
