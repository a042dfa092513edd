/**
 * Restores the current versions of small objects in batches, whether the backup has them inline, packed or as a blob
 * each. Whatever a batch does not restore is passed on in its order, to be restored singly.
 */
import { retry } from '../../client/index.ts'
import { decodeBlobList, decodeObjectHead, type StoredBlob } from '../../objects/metadata/index.ts'
import { EMPTY, fromLatin1 } from '../../platform/base/index.ts'
import type { BatchedObject, BatchResult } from '../../protocol/wire/index.ts'
import { BATCH_LIMITS, BATCH_OUTCOME } from '../../protocol/wire/index.ts'
import { chunksOf, getChunk } from './chunks.ts'
import { forEach, isDamage, sleep, type BackupContext } from './context.ts'
import type { Pin } from './pin.ts'
import { bucketOf } from './public-objects.ts'
import type { LoadedObject } from './restore-order.ts'

/** One is read from the backup while the server writes the other. */
const CONCURRENT_BATCHES = 2
const CONCURRENT_READS = 16
/** A single object is cheaper without a stream. */
const MIN_BATCH_OBJECTS = 2
const MAX_BUCKET_NAME_BYTES = 63
const ATTEMPTS = 10
const PAUSE_MS = 500

export type BatchOptions = {
  readonly replaces?: boolean
  readonly to?: string
  /** Called for each object that a batch has restored or kept. */
  readonly onResult: (object: LoadedObject, result: BatchResult, sizeBytes: number) => Promise<void>
}

/** Yields the objects that remain. With `byBucket` no batch spans two buckets, so that each opens early. */
export type RestoreBatches = (objects: AsyncIterable<LoadedObject>, byBucket: boolean) => AsyncGenerator<LoadedObject>

type Item = { readonly object: LoadedObject; readonly source: Uint8Array | StoredBlob | undefined }

/** An object's content, or the blob that has it. Undefined if it cannot be batched. */
function sourceOf({ isOld, isMarker, head: encoded, content }: LoadedObject): Item['source'] {
  const head = decodeObjectHead(encoded)
  if (isOld || isMarker || content === undefined || !head.ok) return undefined
  const { sizeBytes, etag } = head.value
  if (sizeBytes > BATCH_LIMITS.objectBytes || 'packed' in content) return undefined
  if ('value' in content) return content.value
  const list = decodeBlobList(content.list)
  const [blob, ...others] = list.ok ? list.value.blobs : []
  // A multipart object needs its blob list, which describes its parts.
  return blob?.sizeBytes === sizeBytes && others.length === 0 && !etag.includes('-') ? blob : undefined
}

/** An upper bound on what the item takes of a batch, or of memory while it waits for one. */
function bytesOf({ object: { name, head, content }, source }: Item): number {
  const held = content === undefined || 'packed' in content ? EMPTY : 'value' in content ? content.value : content.list
  const readBytes = source === undefined || source instanceof Uint8Array ? 0 : source.sizeBytes
  return MAX_BUCKET_NAME_BYTES + name.length + head.length + held.length + readBytes
}

async function* windowsOf(objects: AsyncIterable<LoadedObject>, byBucket: boolean): AsyncGenerator<readonly Item[]> {
  let window: Item[] = []
  let sizeBytes = 0
  for await (const object of objects) {
    const item = { object, source: sourceOf(object) }
    const [first] = window
    const isFull = window.length === BATCH_LIMITS.objects || sizeBytes + bytesOf(item) > BATCH_LIMITS.bytes
    if (first !== undefined && (isFull || (byBucket && bucketOf(first.object) !== bucketOf(object)))) {
      yield window
      window = []
      sizeBytes = 0
    }
    window.push(item)
    sizeBytes += bytesOf(item)
  }
  if (window.length > 0) yield window
}

/** A damaged blob is left out, and reported when its object is restored singly. */
async function readContents(context: BackupContext, items: readonly Item[]): Promise<Map<LoadedObject, Uint8Array>> {
  const contents = new Map<LoadedObject, Uint8Array>()
  const chunks = items.flatMap(({ object, source }) => {
    if (source instanceof Uint8Array) contents.set(object, source)
    return source === undefined || source instanceof Uint8Array
      ? []
      : chunksOf(source).map((chunk) => ({ object, chunk }))
  })
  await forEach(chunks, CONCURRENT_READS, async ({ object, chunk }) => {
    try {
      contents.set(object, await getChunk(context, chunk))
    } catch (error) {
      if (!isDamage(error)) throw error
    }
  })
  return contents
}

export function createRestoreBatches(context: BackupContext, pin: Pin, options: BatchOptions): RestoreBatches {
  const { to, replaces = false, onResult } = options

  const send = async (needsPack: boolean, objects: readonly BatchedObject[]): Promise<readonly BatchResult[]> =>
    retry(async () => pin.calls.restoreBatch({ hold: pin.id, replaces, needsPack }, objects), {
      policy: 'idempotent',
      givesUp: (failures) => failures >= ATTEMPTS,
      pause: async () => sleep(context.world, PAUSE_MS),
    })

  const restoreWindow = async (items: readonly Item[]): Promise<readonly LoadedObject[]> => {
    const all = items.map(({ object }) => object)
    const small = items.filter(({ source }) => source !== undefined)
    if (small.length < MIN_BATCH_OBJECTS) return all
    const contents = await readContents(context, small)
    const sent = all.filter((object) => contents.has(object))
    if (sent.length === 0) return all
    const objects = sent.map((object): BatchedObject => {
      const key = fromLatin1(object.name.slice(object.name.indexOf('/') + 1))
      return { bucket: to ?? bucketOf(object), key, head: object.head, content: contents.get(object) ?? EMPTY }
    })
    const needsPack = small.some(({ object, source }) => object.wasPacked === true || !(source instanceof Uint8Array))
    const remaining = new Set(all)
    for (const [at, result] of (await send(needsPack, objects)).entries()) {
      const object = sent[at] as LoadedObject
      if (result.outcome !== BATCH_OUTCOME.new && result.outcome !== BATCH_OUTCOME.kept) continue
      remaining.delete(object)
      await onResult(object, result, contents.get(object)?.length ?? 0)
    }
    return Array.from(remaining)
  }

  return async function* (objects, byBucket) {
    const running: Promise<readonly LoadedObject[]>[] = []
    try {
      for await (const window of windowsOf(objects, byBucket)) {
        const restored = restoreWindow(window)
        // It is awaited in its turn, and must not count as unhandled until then.
        restored.catch(() => {})
        running.push(restored)
        if (running.length === CONCURRENT_BATCHES) yield* (await running.shift()) ?? []
      }
      while (running.length > 0) yield* (await running.shift()) ?? []
    } finally {
      await Promise.allSettled(running)
    }
  }
}
