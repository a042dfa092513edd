/**
 * Invariant `packs`, checked on the committed history of the object metadata: a pointer is written only into a committed
 * pack that is still open, and a pack leaves only without pointers, through the garbage collector. A read would show a
 * violation only after the grace period, which outlasts most runs.
 */
import { decodePointer, GARBAGE, INLINE_CONTENT, PACKS, VERSION_CONTENT } from '../../objects/metadata/index.ts'
import { latin1, type GroupId } from '../../platform/base/index.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'

/** With these counts a scenario shows that it has reached its cases. `moved` pointers have replaced another. */
export type PackCounts = {
  written: number
  freed: number
  pointers: number
  moved: number
  /** The ids of the packs that a committed pointer leads into now. */
  readonly liveIds: () => readonly string[]
}

export interface PackInvariant {
  readonly counts: Readonly<PackCounts>
  /** Returns an observer for a replica of a strong space. */
  observer(space: GroupId): ReplicaObserver
}

type Pack = { isOpen: boolean; readonly keys: Set<string> }

export function createPackInvariant(
  report: (problem: string) => void,
  holdsObjects: (space: GroupId) => boolean,
): PackInvariant {
  const packs = new Map<string, Pack>()
  const liveIds = (): readonly string[] => Array.from(packs).flatMap(([id, { keys }]) => (keys.size > 0 ? [id] : []))
  const counts = { written: 0, freed: 0, pointers: 0, moved: 0, liveIds }
  /** The pack that each content key points into. */
  const targets = new Map<string, Pack>()
  /** Deleted packs whose garbage entry has not been seen. */
  const leaving = new Set<string>()
  let checkedRevision = 0

  const onPack = (id: string, isDeleted: boolean): void => {
    const pack = packs.get(id)
    if (pack === undefined) {
      counts.written++
      packs.set(id, { isOpen: true, keys: new Set() })
    } else if (isDeleted) {
      const [key] = pack.keys
      if (key !== undefined) report(`packs: the pack ${id} is freed, although ${key} points into it`)
      counts.freed++
      packs.delete(id)
      leaving.add(id)
    } else pack.isOpen = false
  }

  const onContent = (key: string, value: Uint8Array | undefined): void => {
    const before = targets.get(key)
    before?.keys.delete(key)
    targets.delete(key)
    const id = value && decodePointer(value)?.pack.id
    if (id === undefined) return
    const pack = packs.get(id)
    if (pack?.isOpen !== true) return report(`packs: ${key} points into ${id}, which is ${pack ? 'sealed' : 'no pack'}`)
    counts.pointers++
    if (before !== undefined) counts.moved++
    pack.keys.add(key)
    targets.set(key, pack)
  }

  const check = (store: MvccStore): void => {
    if (store.revision <= checkedRevision) return
    store.visitChanges(Math.max(checkedRevision + 1, store.historyStart()), store.revision, ({ key: bytes, kv }) => {
      const key = latin1(bytes)
      if (key.startsWith(PACKS)) onPack(key.slice(PACKS.length), kv === undefined)
      else if (key.startsWith(GARBAGE)) leaving.delete(key.slice(GARBAGE.length))
      else if (key.startsWith(INLINE_CONTENT) || key.startsWith(VERSION_CONTENT)) {
        const pair = kv && KEY_VALUE.decode(kv)
        onContent(key, pair?.ok === true ? pair.value.value : undefined)
      }
      return true
    })
    for (const id of leaving) report(`packs: the pack ${id} is freed without a garbage entry`)
    leaving.clear()
    checkedRevision = store.revision
  }

  return {
    counts,
    observer: (space) => ({
      started() {},
      ready() {},
      persisted() {},
      applied(_index, _engine, store) {
        if (holdsObjects(space)) check(store)
      },
    }),
  }
}
