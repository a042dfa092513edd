/** Records the state of each Raft group after every batch, for comparison with a restored copy. That is slow, so it is off by default. */
import { spaceId, type GroupId } from '../../platform/base/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import { digestsOf } from './state-equality.ts'

export interface AppliedStates {
  /** Replicas at the same index are equal (`state-equality.ts`), so the first to reach one stands for all. */
  observer(group: GroupId): ReplicaObserver
  /** Records until the result is called. */
  record(): () => void
  at(group: GroupId, index: number): string | undefined
}

export function createAppliedStates(): AppliedStates {
  const states = new Map<string, string>()
  let recordings = 0
  return {
    observer(group) {
      const applied: ReplicaObserver['applied'] = (index, engine, store) => {
        if (recordings === 0 || !store.isWhole() || states.has(`${group} ${index}`)) return
        states.set(`${group} ${index}`, JSON.stringify(digestsOf(engine, store, spaceId(group))))
      }
      // A restore applies the archived entries itself, so a restored replica may start at its cut.
      return { started() {}, ready() {}, persisted() {}, applied, recovered: applied }
    },
    record() {
      recordings++
      return () => void recordings--
    },
    at: (group, index) => states.get(`${group} ${index}`),
  }
}
