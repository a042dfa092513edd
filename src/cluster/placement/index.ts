/**
 * placement: decides which servers hold a space's replicas and which one leads. Start with `replica-lifecycle.ts` (replica states)
 * and `plan.ts` (the next moves). `load-planner.ts` rebalances by load.
 *
 * Guarantees: (1) the functions are pure: the same input gives the same plan on every server; (2) rebalancing converges
 * and no replica oscillates; (3) two replicas of a space never share a server; (4) a space keeps or regains a replica
 * in its leader zone, unless that would put two on one machine. Never: removes a replica from the catalogue,
 * or knows how a move is executed.
 */
export type { AddressedServer, PlacementServer } from './server-selection.ts'
export { createPlacer, randomReplicaId, placeNew } from './server-selection.ts'
export type { LeaderTransfer, LedSpace } from './leader-balancing.ts'
export { planLeaderTransfer } from './leader-balancing.ts'
export { planHomeGroup, spareVoter } from './home-group.ts'
export { addJoining, markCaughtUp, markLeaving } from './replica-lifecycle.ts'
export { isBraking } from './move-limits.ts'
export type { Capacity } from './server-load.ts'
export type { PlacementContext, Plan } from './plan.ts'
export { planRequestedMove, planMoves } from './plan.ts'
export type { ClusterLoad, LoadLimit, ServerLoad } from './cluster-load.ts'
export { loadOf, SPLIT_WEIGHT, WAITING_MS } from './cluster-load.ts'
export { keyLoadOf } from './key-load.ts'
export type { CountGate, LoadInput, LoadPlanner } from './load-planner.ts'
export { admittingBy, createLoadPlanner } from './load-planner.ts'
export type { LoadStep } from './load-steps.ts'
export { createMoveRoom, planLoadMove } from './load-steps.ts'
export { clusterLoadOf } from './load-view.ts'
export type { Sizing, SizingMemory } from './sizing.ts'
export { planSize } from './sizing.ts'
export type { SlotPlan, SlotServer } from './slot-plan.ts'
export { planSlots } from './slot-plan.ts'
export { bottlenecksOf, isSpreadable } from './bottlenecks.ts'
export type { DiskUse } from './disk-sizing.ts'
export { serversForDisks } from './disk-sizing.ts'
export { MIN_SERVERS_TO_SPARE, riskOf, type Blocker, type ReplicaSet, type Risk, type ServerStates } from './risk.ts'
export { createReplicaAges } from './replica-ages.ts'
