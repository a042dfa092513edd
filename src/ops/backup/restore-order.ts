/**
 * The order in which a restore writes objects. By name, each packed object could take a read of its whole pack, so those
 * are deferred and sorted by pack. Only this order is kept: an object's current version comes before its others, and if
 * that one is damaged, they come newest first, because the first to be restored becomes current.
 */
import { decodePointer, encodePointer } from '../../objects/metadata/index.ts'
import { EMPTY, fromLatin1, latin1, SkeinError } from '../../platform/base/index.ts'
import { boolField, bytesField, message, uint64Field, type MessageCodec } from '../../protocol/etcd/index.ts'
import { getPack, type SavedPack } from './chunks.ts'
import { openMemorySorter, type BackupContext, type Sorter } from './context.ts'
import type { SavedObject } from './saved-objects.ts'

/** A saved object whose pack has been read. Its content is then inline, unless there is `damage`. */
export type LoadedObject = SavedObject & { readonly wasPacked?: boolean; readonly damage?: SkeinError }

export type RestoreSteps = {
  /** Resolves once all these objects are restored. Adjacent versions of an object must be written in order. */
  readonly restore: (objects: AsyncIterable<LoadedObject>, order: 'by-name' | 'by-pack') => Promise<void>
  /** Whether the object's current version could not be restored. */
  readonly lacksCurrent: (name: string) => boolean
}

/** `objects` are by name, and then newest first. The caller has checked their policies, which are not kept. */
export async function restoreInOrder(
  context: BackupContext,
  objects: AsyncIterable<SavedObject>,
  { restore, lacksCurrent }: RestoreSteps,
): Promise<void> {
  const [current, noncurrent] = [createDeferral(context), createDeferral(context)]
  const undeferred = async function* (): AsyncGenerator<SavedObject> {
    let deferredName: string | undefined
    for await (const object of objects) {
      if (object.content !== undefined && 'packed' in object.content) deferredName = object.name
      if (object.name === deferredName) (object.isOld ? noncurrent : current).add(object)
      else yield object
    }
  }
  const withoutCurrent: DeferredObject[] = []
  const withCurrent = function* (): Generator<SavedObject> {
    for (const object of noncurrent.sorted())
      if (lacksCurrent(object.name)) withoutCurrent.push(object)
      else yield object
  }
  try {
    await restore(undeferred(), 'by-name')
    await restore(loadPacks(context, current.sorted()), 'by-pack')
    await restore(loadPacks(context, withCurrent()), 'by-pack')
    withoutCurrent.sort((a, b) => a.position - b.position)
    await restore(loadPacks(context, withoutCurrent), 'by-name')
  } finally {
    current.close()
    noncurrent.close()
  }
}

async function* loadPacks(context: BackupContext, objects: Iterable<SavedObject>): AsyncGenerator<LoadedObject> {
  let last: { readonly id: string; readonly read: SavedPack } | undefined
  for (const object of objects) {
    if (object.content === undefined || !('packed' in object.content)) {
      yield object
      continue
    }
    const { packed } = object.content
    if (last?.id !== packed.pack.id) last = { id: packed.pack.id, read: await getPack(context, packed.pack) }
    const value = last.read(packed)
    yield value instanceof SkeinError
      ? { ...object, damage: value }
      : { ...object, content: { value }, wasPacked: true }
  }
}

type DeferredObject = SavedObject & { readonly position: number }

const CONTENT_KIND = { missing: 0, value: 1, list: 2, packed: 3 } as const

type SortedRecord = Pick<DeferredObject, 'head' | 'isOld' | 'isMarker' | 'position'> & {
  readonly name: Uint8Array
  readonly kind: number
  readonly content: Uint8Array
  readonly currentHead: Uint8Array
}

const SORTED_RECORD: MessageCodec<SortedRecord> = message('DeferredObject', {
  name: bytesField(1),
  head: bytesField(2),
  isOld: boolField(3),
  isMarker: boolField(4),
  position: uint64Field(5),
  kind: uint64Field(6),
  content: bytesField(7),
  currentHead: bytesField(8),
})

function encodeContent(content: SavedObject['content']): Pick<SortedRecord, 'kind' | 'content'> {
  if (content === undefined) return { kind: CONTENT_KIND.missing, content: EMPTY }
  if ('value' in content) return { kind: CONTENT_KIND.value, content: content.value }
  if ('list' in content) return { kind: CONTENT_KIND.list, content: content.list }
  return { kind: CONTENT_KIND.packed, content: encodePointer(content.packed) }
}

function decodeContent({ kind, content }: SortedRecord): SavedObject['content'] {
  if (kind === CONTENT_KIND.value) return { value: content }
  if (kind === CONTENT_KIND.list) return { list: content }
  const packed = kind === CONTENT_KIND.packed ? decodePointer(content) : undefined
  return packed && { packed }
}

type Deferral = { add(object: SavedObject): void; sorted(): Generator<DeferredObject>; close(): void }

/** Sorts objects by pack, and within it by their position in the listing. */
function createDeferral({ openSorter = openMemorySorter }: BackupContext): Deferral {
  let sorter: Sorter | undefined
  let count = 0
  return {
    add({ name, content, ...object }) {
      const position = count++
      const pack = content !== undefined && 'packed' in content ? content.packed.pack.id : ''
      const record = { currentHead: EMPTY, ...object, name: fromLatin1(name), position, ...encodeContent(content) }
      sorter ??= openSorter()
      sorter.add(fromLatin1(`${pack} ${position.toString(16).padStart(14, '0')}`), SORTED_RECORD.encode(record))
    },
    *sorted() {
      for (const { value } of sorter?.sorted() ?? []) {
        const record = SORTED_RECORD.decode(value)
        if (!record.ok) throw new SkeinError(record.error)
        const { name, head, currentHead, isOld, isMarker, position } = record.value
        const content = decodeContent(record.value)
        yield { name: latin1(name), head, currentHead, isOld, isMarker, position, content, policiesFrom: [] }
      }
    },
    close: () => sorter?.close(),
  }
}
