/**
 * causal: one CRDT replica of an available (eventually consistent) space, with multi-value registers, counters and
 * add-wins sets. Every replica accepts writes, even in a partition, and replicas converge by anti-entropy. Start with
 * `state.ts`, the replica's state, and `replica.ts`, which assembles the replica.
 *
 * Guarantees: (1) a write is durable locally before it is acknowledged or replicated; (2) a write overwrites or removes
 * only the values its replica had observed, regardless of clocks, and concurrent writes both survive; (3) a removal
 * leaves no tombstone, and removed values never reappear, however long a replica was offline and even if its disk was
 * lost or rolled back; (4) replicas with the same writes hold the same values; (5) a version vector is never stored
 * without the values it covers.
 * Never: rejects a write because peers are unreachable; applies a write twice; decides anything that needs consensus.
 * Sources: Bieniusa et al., "An Optimized Conflict-free Replicated Set" (2012); Almeida et al., "Delta State Replicated
 * Data Types" (2018); Preguiça et al., "Dotted Version Vectors" (2010).
 */
export { openCrdtReplica } from './replica.ts'
export type { CrdtType, ValueName } from './entry-keys.ts'
export { encodeEntryKey, setElementRange, MAX_ENTRY_KEY_BYTES, decodeEntryKey, prefixesOf } from './entry-keys.ts'
export type { OfflineBatchResult, OfflineOperation } from './offline-client-types.ts'
export type { Operation } from './draft.ts'
export { latestFirst, sumOf } from './crdt-values.ts'
export { readVector } from './state.ts'
export { newestOf } from './anti-entropy.ts'
export { covers, union } from './version-vector.ts'
export { isExternal } from './external-peers.ts'
export type { CrdtReplica, ExternalPeer, ReplicaLag } from './types.ts'
export type { Watching, WatchUpdate, WatchSpec } from './watch-types.ts'
export { crdtKindOf } from './state.ts'
