/** Reads the blob records and loss markers of a placement group. */
import { err, failure, fromLatin1, latin1, ok, type Done, type MemberId } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { KeyValue, RangeResponse } from '../../protocol/etcd/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { BlobState, BlobInfo } from './lost-blobs.ts'
import { decodePlacementGroup, type PlacementGroupRecord } from './records.ts'
import type { MetadataSpace } from '../metadata/index.ts'
import {
  latin1PrefixEnd,
  decodeLostBlob,
  decodeBlobRecord,
  lostKey,
  lostPrefix,
  blobKey,
  range,
  placementGroupKey,
  groupBlobPrefix,
} from '../metadata/index.ts'

const TIMEOUT_MS = 15_000
/** Blob records per page. Small, because dozens of placement groups are read concurrently. */
const PAGE = 250

export type GroupScanContext = {
  readonly world: Pick<World, 'clock'>
  readonly self: MemberId
  readonly metadata: Pick<MetadataSpace, 'read'>
  /** The page size of metadata scans. Tests lower it to exercise pagination. */
  readonly pageRecords?: number | undefined
}

/**
 * The revision at which each page of blob records was read. A page covers the blob ids above `after`, up to the next
 * page.
 */
export type ReadPages = readonly { readonly after: string; readonly revision: number }[]

/** A placement group's blobs, by id. `isHere` is whether this server is a replica. */
export type GroupBlobs = {
  readonly group: PlacementGroupRecord & { readonly revision: number }
  readonly isHere: boolean
  readonly blobs: ReadonlyMap<string, BlobInfo>
  readonly pages: ReadPages
}

/** A metadata key prefix to scan (blob records or loss markers), and the handler for its records. */
type RecordKind = { readonly prefix: string; readonly take: (id: string, stored: KeyValue) => void }
type PageStart = { readonly kind: RecordKind; readonly from: string }

/** Reads all blob records and loss markers of a placement group. */
export function readGroup(context: GroupScanContext, number: number, done: Done<GroupBlobs>): void {
  const { world, self, metadata, pageRecords = PAGE } = context
  const records = new Map<string, Omit<BlobInfo, 'lost'>>()
  const lost = new Map<string, BlobInfo['lost']>()
  const read: ReadPages[number][] = []
  const blobs: RecordKind = { prefix: groupBlobPrefix(number), take: (id, stored) => records.set(id, blobIn(stored)) }
  const losses: RecordKind = { prefix: lostPrefix(number), take: (id, stored) => lost.set(id, lossIn(stored)) }

  /** Reads the next page of blob records and of loss markers, where more remain. */
  const page = (open: readonly PageStart[], revision: number): void => {
    const pages = open.map(({ kind, from }) =>
      range(fromLatin1(from), fromLatin1(latin1PrefixEnd(kind.prefix)), pageRecords),
    )
    const ranges = [range(placementGroupKey(number)), ...pages]
    return metadata.read(ranges, world.clock.monotonicMs() + TIMEOUT_MS, (responses) => {
      if (!responses.ok) return done(err(failure('no-leader', responses.error.message)))
      const [first, ...others] = responses.value
      const group = groupIn(first)
      // Without the placement group's record its replica set is unknown: fail, so that anti-entropy deletes no chunks.
      if (group === undefined)
        return done(
          err(
            failure(
              'not-found',
              `the record of the placement group ${number} was not found, so its replicas are unknown`,
            ),
          ),
        )
      // The placement group's replica set changed between pages, so restart the scan.
      if (revision !== 0 && revision !== group.revision) return readGroup(context, number, done)
      const left = open.flatMap(({ kind, from }, at): readonly PageStart[] => {
        // A page's start key is the previous page's last blob id plus a zero byte.
        if (kind === blobs)
          read.push({ after: from.slice(kind.prefix.length, -1), revision: others[at]?.header?.revision ?? 0 })
        const stored = others[at]?.kvs ?? []
        for (const pair of stored) kind.take(latin1(pair.key).slice(kind.prefix.length), pair)
        const last = stored.at(-1)
        return last !== undefined && stored.length === pageRecords ? [{ kind, from: `${latin1(last.key)}\0` }] : []
      })
      if (left.length > 0) return page(left, group.revision)
      const all = new Map(Array.from(records, ([id, record]) => [id, { ...record, lost: lost.get(id) }]))
      return done(ok({ group, isHere: group.copies.some(({ server }) => server === self), blobs: all, pages: read }))
    })
  }
  page(
    [blobs, losses].map((kind) => ({ kind, from: kind.prefix })),
    0,
  )
}

/**
 * Reads a blob's record, loss marker and replica set. Calls back with undefined if the blob has no record or the read
 * fails.
 */
export function readBlobState(
  { world, metadata }: GroupScanContext,
  blob: BlobName,
  done: (state: BlobState | undefined) => void,
): void {
  const ranges = [range(placementGroupKey(blob.group)), range(blobKey(blob)), range(lostKey(blob))]
  metadata.read(ranges, world.clock.monotonicMs() + TIMEOUT_MS, (responses) => {
    if (!responses.ok) return done(undefined)
    const [first, record, lost] = responses.value
    const group = groupIn(first)
    const [stored] = record?.kvs ?? []
    const [loss] = lost?.kvs ?? []
    if (group === undefined || stored === undefined) return done(undefined)
    return done({ blob, group, note: { ...blobIn(stored), lost: loss === undefined ? undefined : lossIn(loss) } })
  })
}

/** Decodes a placement group record from a range response. */
export function groupIn(response: RangeResponse | undefined): GroupBlobs['group'] | undefined {
  const [stored] = response?.kvs ?? []
  const record = stored === undefined ? undefined : decodePlacementGroup(stored.value)
  return stored !== undefined && record?.ok === true ? { ...record.value, revision: stored.modRevision } : undefined
}

function blobIn({ value, modRevision }: KeyValue): Omit<BlobInfo, 'lost'> {
  const blob = decodeBlobRecord(value)
  return { sizeBytes: blob.ok ? blob.value.sizeBytes : 0, revision: modRevision }
}

function lossIn({ value, modRevision }: KeyValue): NonNullable<BlobInfo['lost']> {
  const loss = decodeLostBlob(value)
  return { ...(loss.ok ? loss.value : { lostBytes: 0, wholeOn: [] }), revision: modRevision }
}
