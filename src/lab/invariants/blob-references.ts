/** Tracks which blobs the committed object metadata refers to, so that a scenario can tell an orphan from content. */
import { BLOB_LISTS, decodeBlobList, decodePointer } from '../../objects/metadata/index.ts'
import { INLINE_CONTENT, VERSION_BLOB_LISTS, VERSION_CONTENT } from '../../objects/metadata/index.ts'
import { latin1, type GroupId } from '../../platform/base/index.ts'
import { KEY_VALUE } from '../../protocol/etcd/index.ts'
import type { ReplicaObserver } from '../../replication/replica/index.ts'
import type { MvccStore } from '../../storage/mvcc/index.ts'

export interface BlobReferences {
  /** The ids of the blobs in a blob list, and of the packs that a pointer points into. */
  readonly ids: () => ReadonlySet<string>
  /** Returns an observer for a replica of a strong space. */
  observer(space: GroupId): ReplicaObserver
}

function referencesIn(key: string, kv: Uint8Array | undefined): readonly string[] {
  const isList = key.startsWith(BLOB_LISTS) || key.startsWith(VERSION_BLOB_LISTS)
  const isContent = key.startsWith(INLINE_CONTENT) || key.startsWith(VERSION_CONTENT)
  const pair = kv !== undefined && (isList || isContent) ? KEY_VALUE.decode(kv) : undefined
  if (pair?.ok !== true) return []
  if (isContent) return [decodePointer(pair.value.value)?.pack.id ?? []].flat()
  const list = decodeBlobList(pair.value.value)
  return list.ok ? list.value.blobs.map(({ id }) => id) : []
}

export function trackBlobReferences(holdsObjects: (space: GroupId) => boolean): BlobReferences {
  const byKey = new Map<string, readonly string[]>()
  let readRevision = 0

  const read = (store: MvccStore): void => {
    if (store.revision <= readRevision) return
    store.visitChanges(Math.max(readRevision + 1, store.historyStart()), store.revision, ({ key: bytes, kv }) => {
      const key = latin1(bytes)
      const ids = referencesIn(key, kv)
      if (ids.length > 0) byKey.set(key, ids)
      else byKey.delete(key)
      return true
    })
    readRevision = store.revision
  }

  return {
    ids: () => new Set([...byKey.values()].flat()),
    observer: (space) => ({
      started() {},
      ready() {},
      persisted() {},
      applied(_index, _engine, store) {
        if (holdsObjects(space)) read(store)
      },
    }),
  }
}
