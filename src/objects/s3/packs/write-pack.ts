/**
 * Writes packs, and replaces content by pointers to them. The packer, the sweep and a restore all go through here.
 *
 * Invariants: (1) a pointer is written only after its pack is durable and committed; (2) it replaces only the revision
 * whose content was packed; (3) it is written only while its pack is open, so even a deposed leader adds none to a pack
 * that a sweep has sealed. After a crash each object is therefore inline or packed, and a sweep frees the rest.
 */
import { concatBytes, err, failure, fromLatin1, invariant, ok } from '../../../platform/base/index.ts'
import type { AnyFailure, Done } from '../../../platform/base/index.ts'
import type { Clock } from '../../../platform/world/index.ts'
import type { Compare, RequestOp } from '../../../protocol/etcd/index.ts'
import type { Blobs, WrittenBlob } from '../../../storage/blobs/index.ts'
import type { SpaceStore, StoredBlob } from '../../metadata/index.ts'
import {
  encodePackingState,
  encodePointer,
  ifOp,
  isFirstVersion,
  MAX_PACK_BYTES,
  PACK_RECORD,
  PACKING,
  packKey,
  putOp,
  unchanged,
} from '../../metadata/index.ts'
import { OPERATION_TIMEOUT_MS } from '../request.ts'
import { commitBlobOps } from '../write-unversioned.ts'
import { inBatches, mapConcurrently } from './batches.ts'

/** Each is a nested transaction, which may use only what its parent has left of 128 operations. */
const POINTERS_PER_TXN = 120
const CONCURRENT_TXNS = 4
/** A pack is written in pieces, so that no turn checksums all of it. */
const PIECE_BYTES = 262_144

export type PackContext = {
  /** The cluster's clock, which dates packs. */
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly store: Pick<SpaceStore<AnyFailure>, 'read' | 'commit'>
  readonly blobs: Blobs
  /** Whether its packs replace larger ones, and so may use a part of the disks' reserve. */
  readonly isRewriting?: boolean
}

/** The content that a content key had, or pointed to, at its mod revision `revision`. */
export type Content = { readonly key: string; readonly revision: number; readonly bytes: Uint8Array }

export type OpenPack = {
  /** The encoded pointer to each content, in order. */
  readonly pointers: readonly Uint8Array[]
  /** Every transaction that writes one of the pointers must have this compare. */
  readonly isOpen: Compare
}

export const deadlineOf = ({ clock }: Pick<PackContext, 'clock'>): number => clock.monotonicMs() + OPERATION_TIMEOUT_MS

/** Returns the leading contents that fit into one pack, and at least one. */
export function fillPack(contents: Iterable<Content>, packBytes: number): readonly Content[] {
  const taken: Content[] = []
  let sizeBytes = 0
  for (const content of contents) {
    sizeBytes += content.bytes.length
    if (taken.length > 0 && sizeBytes > packBytes) break
    taken.push(content)
  }
  return taken
}

export function writePack(
  context: PackContext,
  contents: readonly Uint8Array[],
  done: Done<OpenPack, AnyFailure>,
): void {
  const bytes = concatBytes(contents)
  invariant(bytes.length > 0 && bytes.length <= MAX_PACK_BYTES, 'pack-is-one-chunk', `${bytes.length} bytes`)
  let sentBytes = 0
  const send = (): void => {
    while (sentBytes < bytes.length) {
      const piece = bytes.subarray(sentBytes, sentBytes + PIECE_BYTES)
      sentBytes += piece.length
      if (!upload.write(piece) && sentBytes < bytes.length) return
      if (sentBytes === bytes.length) upload.finish(onWritten)
    }
  }
  const onWritten = (written: WrittenBlob): void =>
    commitPack(context, written, (committed) =>
      done(committed.ok ? ok(openPack(committed.value, contents)) : committed),
    )
  const rewriteBytes = context.isRewriting === true ? bytes.length : undefined
  const upload = context.blobs.begin({ rewriteBytes, onRoom: send, onFailure: (reason) => done(err(reason)) })
  send()
}

function commitPack(context: PackContext, written: WrittenBlob, done: Done<StoredBlob, AnyFailure>): void {
  const { clock, store, blobs } = context
  const pack = { group: written.group, id: written.id, sizeBytes: written.sizeBytes }
  const blobCommit = commitBlobOps(written)
  const packing = fromLatin1(PACKING)
  const success = [
    ...blobCommit.success,
    putOp(packKey(pack), PACK_RECORD.encode({ blobs: [pack], createdMs: Math.max(0, Math.floor(clock.wallMs())) })),
    // A restore may write a cluster's first pack, which must be swept like any other.
    ifOp(unchanged(packing, 0), [putOp(packing, encodePackingState('packing'))]),
  ]
  const request = { compare: blobCommit.compare, success, failure: [] }
  store.commit(request, { untilMs: deadlineOf(context), frees: 'later' }, (response) => {
    if (!response.ok) {
      blobs.abandon(written)
      return done(response)
    }
    if (response.value.succeeded) return done(ok(pack))
    return blobs.ensureReplicated(written, (again) =>
      again === undefined ? done(err(NOT_REPLICATED)) : commitPack(context, again, done),
    )
  })
}

const NOT_REPLICATED = failure('no-leader', 'a pack could not be committed: its record expired, or its replicas moved')

function openPack(pack: StoredBlob, contents: readonly Uint8Array[]): OpenPack {
  const pointers: Uint8Array[] = []
  let offset = 0
  for (const { length } of contents) {
    pointers.push(encodePointer({ pack, offset, length }))
    offset += length
  }
  invariant(offset === pack.sizeBytes, 'pack-has-its-contents', `${pack.sizeBytes} of ${offset} bytes`)
  return { pointers, isOpen: isFirstVersion(packKey(pack)) }
}

/**
 * Moves contents into a new pack, except those that have changed since they were read. Calls back with `sealed` if a
 * sweep sealed the pack first, so that some may not have moved.
 */
export function moveToPack(
  context: PackContext,
  contents: readonly Content[],
  done: Done<'moved' | 'sealed', AnyFailure>,
): void {
  const bytes = contents.map((content) => content.bytes)
  writePack(context, bytes, (pack) => {
    if (!pack.ok) return done(pack)
    const { pointers, isOpen } = pack.value
    const swaps = contents.map(({ key, revision }, at) =>
      ifOp(unchanged(fromLatin1(key), revision), [putOp(fromLatin1(key), pointers[at] as Uint8Array)]),
    )
    return mapConcurrently<readonly RequestOp[], boolean>(
      inBatches(swaps, POINTERS_PER_TXN),
      CONCURRENT_TXNS,
      (success, swapped) =>
        context.store.commit(
          { compare: [isOpen], success, failure: [] },
          { untilMs: deadlineOf(context), frees: 'later' },
          (response) => swapped(response.ok ? ok(response.value.succeeded) : response),
        ),
      (wasOpen) => done(wasOpen.ok ? ok(wasOpen.value.includes(false) ? 'sealed' : 'moved') : wasOpen),
    )
  })
}
