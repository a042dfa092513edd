/**
 * Invariant `queue-prefixes`, checked on each space's committed history: once a queue is guarded, no revision creates a
 * key under its `jobs/` that a worker would take, unless a push has generated its id or written its metadata.
 */
import { fromLatin1, latin1, type GroupId } from '../../platform/base/index.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import { isGeneratedId } from '../../protocol/wire/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'

const JOB = /^(.+?)\/jobs\/(.+)$/s

/** `guarded` has the queues that were seen guarded at `checkedRevision`. */
type CheckedQueues = { checkedIndex: number; checkedRevision: number; readonly guarded: Set<string> }

export function createQueuePrefixInvariant(report: (problem: string) => void): (group: GroupId) => ReplicaObserver {
  const spaces = new Map<GroupId, CheckedQueues>()

  const check = ({ checkedRevision, guarded }: CheckedQueues, store: MvccStore): void => {
    const isGuarded = (queue: string): boolean => store.queues.find(fromLatin1(queue))?.isGuarded === true
    const suspects: { readonly queue: string; readonly id: string; readonly main: number }[] = []
    const touched = new Set<string>()
    store.visitChanges(Math.max(checkedRevision, store.compactedRevision) + 1, store.revision, ({ key, kv, main }) => {
      const [, queue, id] = JOB.exec(latin1(key)) ?? []
      if (queue === undefined || id === undefined) return true
      touched.add(queue)
      const pair = kv === undefined || isGeneratedId(id) ? undefined : KEY_VALUE.decode(kv)
      const isNewJob = pair?.ok === true && pair.value.version === 1 && pair.value.lease === 0n
      if (isNewJob && guarded.has(queue) && isGuarded(queue)) suspects.push({ queue, id, main })
      return true
    })
    for (const { queue, id, main } of suspects) {
      const exists = (key: string): boolean => store.valueAt(fromLatin1(`${queue}/${key}`), main) !== undefined
      if (!exists(`about/${id}`) && !exists('bullmq/last-id'))
        report(`queue-prefixes: revision ${main} gives the queue ${queue} the key ${id}, which no push has made`)
    }
    // Only these are looked up, because tests count the engine's reads.
    for (const queue of touched)
      if (isGuarded(queue)) guarded.add(queue)
      else guarded.delete(queue)
  }

  return (group) => ({
    started() {},
    ready() {},
    persisted() {},
    applied(index, _engine, store) {
      const space = spaces.get(group) ?? { checkedIndex: 0, checkedRevision: 0, guarded: new Set<string>() }
      spaces.set(group, space)
      if (index <= space.checkedIndex || !store.isWhole()) return
      check(space, store)
      space.checkedIndex = index
      space.checkedRevision = store.revision
    },
  })
}
