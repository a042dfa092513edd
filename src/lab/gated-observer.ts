/**
 * Lets the invariants see a replica that runs ahead of its WAL. What it has applied behind a shut output gate is no fact
 * yet, and a crash may take it back, so an observer learns of it as a client would: once the gate opens.
 */
import type { OutputGate } from '../platform/world/index.ts'
import type { ReplicaObserver } from '../replication/replica/index.ts'

export function behindGate(gate: OutputGate, observer: ReplicaObserver): ReplicaObserver {
  let batches = 0
  return {
    ...observer,
    ready: (ready, status) => gate.pass(() => observer.ready(ready, status)),
    persisted: (ready) => gate.pass(() => observer.persisted(ready)),
    applied(index, engine, store) {
      const batch = ++batches
      // The engine has only the state after the last batch.
      gate.pass(() => (batch === batches ? observer.applied(index, engine, store) : undefined))
    },
  }
}
