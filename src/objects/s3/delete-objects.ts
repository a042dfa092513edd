/** DeleteObjects deletes up to a thousand objects or versions with one request, in several transactions. */
import { err, latin1, ok, utf8, type Done, type Result } from '../../platform/base/index.ts'
import type { RangeResponse, RequestOp } from '../../protocol/etcd/index.ts'
import { xmlResponse } from './response.ts'
import type { S3Request } from './request.ts'
import { isConditional } from './preconditions.ts'
import { deleteOne, EMPTY_VERSION } from './delete-object.ts'
import { guardCompares, guardRanges, checkGuards, versioningOf, blobListOf } from './guard.ts'
import { s3Error, STATUS_OF, type S3Error } from './errors.ts'
import type { BodyOperation, OperationContext } from './context.ts'
import { schemaViolation, type XmlSchema } from './xml-schema.ts'
import { NULL_VERSION } from './versioning/version-ids.ts'
import { finish, ifConnected, runPlan, type Plan } from './commit-loop.ts'
import {
  freeBlobsOps,
  revisionFence,
  VERSIONED,
  MAX_ATTEMPTS,
  type SeenRevision,
  type WriteResult,
} from './write-unversioned.ts'
import { childOf, readXml, type Tree } from './xml.ts'
import { contentKey, headKey, listKey, neverVersioned, deleteOp, range, unchanged } from '../metadata/index.ts'
import { isTrue } from './scalars.ts'

export const MAX_OBJECTS = 1000
/** Objects per transaction: the limit is 128 operations, and each object needs up to four. */
const OBJECTS_PER_TXN = 30
/** The limit on concurrent deletions of one DeleteObjects request, when each is its own transaction. */
const MAX_CONCURRENT = 50
/**
 * The limit on blob lists per transaction. A transaction has at most 1.5 MiB, and a deleted object's blob list up to
 * 450 kB.
 */
const MAX_LIST_BYTES = 1_048_576

/**
 * The XML schema of DeleteObjects. Conditions such as `ETag` are rejected: ignoring one would delete an object that the
 * client wants to keep.
 */
const SHAPE: XmlSchema = {
  children: { Delete: ['Object', 'Quiet'], Object: ['Key', 'VersionId'] },
  repeated: ['Object'],
}

type Deletion = { readonly key: string; readonly version: string | undefined }

export const deleteObjects: BodyOperation = (context, req, content, reply) => {
  const xml = readXml(content.bytes)
  if (!xml.ok) return reply(xml)
  const { name, children } = xml.value
  const objects = children.filter((child) => child.name === 'Object')
  const deletions = objects.map((item): Deletion => ({
    key: childOf(item, 'Key')?.text ?? '',
    version: childOf(item, 'VersionId')?.text.trim(),
  }))
  if (
    name !== 'Delete' ||
    deletions.length === 0 ||
    deletions.length > MAX_OBJECTS ||
    deletions.some(({ key }) => key === '')
  )
    return reply(s3Error('MalformedXML', `The body must be a Delete with 1 to ${MAX_OBJECTS} objects and their keys.`))
  const violation = schemaViolation(xml.value, SHAPE)
  if (violation !== undefined) return reply(err(violation))
  if (deletions.some(({ version }) => version === '')) return reply(EMPTY_VERSION)
  if (isConditional(req) || req.fields.has('if-unmodified-since'))
    return reply(s3Error('NotImplemented', 'DeleteObjects takes no conditions: delete each object with If-Match.'))
  const isQuiet = children.some((child) => child.name === 'Quiet' && isTrue(child.text))
  return deleteMany(context, req, deletions, (deleted) => {
    if (!deleted.ok) return reply(deleted)
    const elements = isQuiet ? deleted.value.filter(([kind]) => kind === 'Error') : deleted.value
    return reply(ok(xmlResponse('DeleteResult', elements)))
  })
}

/** Calls back with a `Deleted` or an `Error` element for each deletion. */
export function deleteMany(
  context: OperationContext,
  req: S3Request,
  deletions: readonly Deletion[],
  done: Done<Tree, S3Error>,
): void {
  const respond = (elements: Tree): void => done(ok(elements))
  const isPlain = deletions.every(({ version }) => version === undefined || version === NULL_VERSION)
  if (context.versionedBuckets.has(req.bucket) || !isPlain) return deleteEach(context, req, deletions, respond, done)
  // Deduplicate the object keys: a transaction must not change the same key twice.
  const distinctKeys = Array.from(new Set(deletions.map(({ key }) => key)))
  const onDeleted = (result: Result<void, S3Error>): void => {
    if (result === VERSIONED) return deleteEach(context, req, deletions, respond, done)
    return result.ok ? respond(deletions.map(({ key }) => ['Deleted', [['Key', key]]])) : done(result)
  }
  return runPlan(context, req, planDeletions(context.store, req, distinctKeys), onDeleted, onDeleted)
}

/** In a versioned bucket each deletion is its own transaction, because each touches different records. */
function deleteEach(
  context: OperationContext,
  req: S3Request,
  deletions: readonly Deletion[],
  respond: (elements: Tree) => void,
  fail: (reason: Result<never, S3Error>) => void,
): void {
  const distinct = new Map(deletions.map((item) => [`${item.version ?? ''} ${item.key}`, item]))
  // Delete the oldest versions (largest ids) first: deleting the current one would promote another each time.
  const waiting = Array.from(distinct.values()).sort((a, b) => ((a.version ?? '') < (b.version ?? '') ? 1 : -1))
  const elements: Tree[number][] = []
  let [open, isFinished] = [waiting.length, false]
  const next = (): void => {
    const deletion = isFinished ? undefined : waiting.shift()
    if (deletion === undefined) return
    const key = latin1(utf8(deletion.key))
    deleteOne(context, { ...req, key }, deletion.version, (deleted) => {
      if (isFinished) return undefined
      // A 5xx fails the whole request, which the client retries. Completed deletions are not rolled back.
      isFinished = !deleted.ok && STATUS_OF[deleted.error.code] >= 500
      if (!deleted.ok && isFinished) return fail(deleted)
      elements.push(elementOf(deletion, deleted))
      open--
      return open === 0 ? respond(elements) : next()
    })
  }
  for (let i = 0; i < MAX_CONCURRENT; i++) next()
}

function elementOf({ key, version }: Deletion, deleted: Result<WriteResult, S3Error>): Tree[number] {
  const identity: Tree = [
    ['Key', key],
    ['VersionId', version],
  ]
  if (!deleted.ok) {
    const { code, message } = deleted.error
    return ['Error', [...identity, ['Code', code], ['Message', message]]]
  }
  const marker = deleted.value.isMarker === true ? (version ?? deleted.value.version) : undefined
  return ['Deleted', [...identity, ['DeleteMarker', marker && true], ['DeleteMarkerVersionId', marker]]]
}

type Attempt = {
  readonly tries: number
  /**
   * The blob lists of the next objects to delete. Empty on the first attempt, which assumes that the objects are stored
   * inline.
   */
  readonly lists: readonly RangeResponse[]
}

/** Deletes the first of `keys` in one transaction, and continues with the rest. */
function planDeletions(
  store: SeenRevision,
  req: S3Request,
  keys: readonly string[],
  { tries, lists }: Attempt = { tries: MAX_ATTEMPTS, lists: [] },
): Plan<Result<void, S3Error>> {
  const { bucket } = req
  const count = lists.length === 0 ? OBJECTS_PER_TXN : countThatFit(lists)
  const names = keys.slice(0, count).map((key) => latin1(utf8(key)))
  const heads = names.map((name) => headKey(bucket, name))
  return {
    type: 'commit',
    compare: [
      ...guardCompares(req),
      neverVersioned(bucket),
      ...revisionFence(store, heads, tries),
      ...names.map((name, at) => unchanged(listKey(bucket, name), lists[at]?.kvs[0]?.modRevision ?? 0)),
    ],
    success: names.flatMap((name, at) => deleteObjectOps(bucket, name, lists[at])),
    reread: [...guardRanges(req), ...names.map((name) => range(listKey(bucket, name)))],
    frees: true,
    onCommit: () => (keys.length > count ? planDeletions(store, req, keys.slice(count)) : finish(ok())),
    onConflict(responses) {
      const current = checkGuards(req, responses)
      if (!current.ok) return finish(current)
      if (versioningOf(responses) !== undefined) return finish(VERSIONED)
      return ifConnected(() => planDeletions(store, req, keys, { tries: tries - 1, lists: current.value }))
    },
  }
}

/** Returns how many objects with these blob lists can be deleted in one transaction, at least one. */
function countThatFit(lists: readonly RangeResponse[]): number {
  let [count, sizeBytes] = [0, 0]
  for (const { kvs } of lists) {
    sizeBytes += kvs[0]?.value.length ?? 0
    if (count > 0 && sizeBytes > MAX_LIST_BYTES) break
    count++
  }
  return count
}

function deleteObjectOps(bucket: string, name: string, list: RangeResponse | undefined): readonly RequestOp[] {
  const both = [deleteOp(headKey(bucket, name)), deleteOp(contentKey(bucket, name))]
  if (list === undefined || list.kvs.length === 0) return both
  const found = blobListOf(list)
  return [...both, deleteOp(listKey(bucket, name)), ...freeBlobsOps(found.ok ? found.value.blobs : [])]
}
