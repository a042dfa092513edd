/** DeleteObjects deletes up to a thousand objects or versions with one request, in several transactions. */
import type { Done, Result } from '../../platform/base/index.ts'
import { err, latin1, ok, utf8 } from '../../platform/base/index.ts'
import type { RangeResponse, RequestOp } from '../../protocol/etcd/index.ts'
import { xmlAnswer } from './answer.ts'
import type { Ask } from './ask.ts'
import { isConditional } from './conditions.ts'
import { deleteOne, EMPTY_VERSION } from './deleting.ts'
import { guardCompares, guardRanges, judgeGuards, keepingOf, blobListOf } from './guard.ts'
import type { Problem } from './problem.ts'
import { problem, STATUS_OF } from './problem.ts'
import type { BodyOperation, Context } from './service-types.ts'
import type { Shape } from './xml-shape.ts'
import { shapeProblem } from './xml-shape.ts'
import type { Tree } from './xml.ts'
import { NULL_VERSION } from './versions/names.ts'
import type { Written } from './writing.ts'
import { asKnown, CHANGED, KEPT, TRIES } from './writing.ts'
import { childOf, readXml } from './xml.ts'
import {
  contentKey,
  encodeBlobList,
  garbageKey,
  headKey,
  listKey,
  neverKept,
  rangesOf,
  deleting,
  putting,
  range,
  reading,
  unchanged,
} from '../metadata/index.ts'

const MOST = 1000
/** Objects per transaction: the limit is 128 operations, and each object needs up to four. */
const AT_ONCE = 30
/** The concurrency limit when each deletion is its own transaction. */
const OPEN_AT_ONCE = 50
/** A transaction is limited to 1.5 MiB and includes the deleted objects' blob lists, of up to 450 kB each. */
const MOST_LIST_BYTES = 1_048_576

/** Conditions such as `ETag` are rejected: ignoring one would delete an object that the client wants to keep. */
const SHAPE: Shape = { children: { Delete: ['Object', 'Quiet'], Object: ['Key', 'VersionId'] }, repeated: ['Object'] }

type Deletion = { readonly key: string; readonly version: string | undefined }

export const deleteObjects: BodyOperation = (context, ask, content, reply) => {
  const asked = readXml(content.bytes)
  if (!asked.ok) return reply(asked)
  const { name, children } = asked.value
  const objects = children.filter((child) => child.name === 'Object')
  const deletions = objects.map((one): Deletion => ({
    key: childOf(one, 'Key')?.text ?? '',
    version: childOf(one, 'VersionId')?.text.trim(),
  }))
  if (name !== 'Delete' || deletions.length === 0 || deletions.length > MOST || deletions.some(({ key }) => key === ''))
    return reply(problem('MalformedXML', `The body must be a Delete with 1 to ${MOST} objects and their keys.`))
  const misshapen = shapeProblem(asked.value, SHAPE)
  if (misshapen !== undefined) return reply(err(misshapen))
  if (deletions.some(({ version }) => version === '')) return reply(EMPTY_VERSION)
  if (isConditional(ask) || ask.fields.has('if-unmodified-since'))
    return reply(problem('NotImplemented', 'DeleteObjects takes no conditions: delete each object with If-Match.'))
  const isQuiet = children.some((child) => child.name === 'Quiet' && child.text.trim() === 'true')
  const answer = (elements: Tree): void =>
    reply(ok(xmlAnswer('DeleteResult', isQuiet ? elements.filter(([kind]) => kind === 'Error') : elements)))
  const isPlain = deletions.every(({ version }) => version === undefined || version === NULL_VERSION)
  if (context.kept.has(ask.bucket) || !isPlain) return deleteEach(context, ask, deletions, answer, reply)
  // A transaction must not change the same key twice.
  const different = Array.from(new Set(deletions.map(({ key }) => key)))
  return deleteFrom(context, ask, different, (done) => {
    if (done === KEPT) return deleteEach(context, ask, deletions, answer, reply)
    return done.ok ? answer(deletions.map(({ key }) => ['Deleted', [['Key', key]]])) : reply(done)
  })
}

/** In a versioned bucket each deletion is its own transaction, because each touches different records. */
function deleteEach(
  context: Context,
  ask: Ask,
  deletions: readonly Deletion[],
  answer: (elements: Tree) => void,
  fail: (why: Result<never, Problem>) => void,
): void {
  const asked = new Map(deletions.map((one) => [`${one.version ?? ''} ${one.key}`, one]))
  // Delete the oldest versions (largest ids) first: deleting the current one would promote another each time.
  const waiting = Array.from(asked.values()).sort((a, b) => ((a.version ?? '') < (b.version ?? '') ? 1 : -1))
  const elements: Tree[number][] = []
  let [open, isOver] = [waiting.length, false]
  const next = (): void => {
    const deletion = isOver ? undefined : waiting.shift()
    if (deletion === undefined) return
    const key = latin1(utf8(deletion.key))
    deleteOne(context, { ...ask, key }, deletion.version, (deleted) => {
      if (isOver) return undefined
      // A 5xx fails the whole request, which the client retries. Completed deletions are not rolled back.
      isOver = !deleted.ok && STATUS_OF[deleted.error.code] >= 500
      if (!deleted.ok && isOver) return fail(deleted)
      elements.push(elementOf(deletion, deleted))
      open--
      return open === 0 ? answer(elements) : next()
    })
  }
  for (let i = 0; i < OPEN_AT_ONCE; i++) next()
}

function elementOf({ key, version }: Deletion, deleted: Result<Written, Problem>): Tree[number] {
  const asked: Tree = [
    ['Key', key],
    ['VersionId', version],
  ]
  if (!deleted.ok) {
    const { code, message } = deleted.error
    return ['Error', [...asked, ['Code', code], ['Message', message]]]
  }
  const marker = deleted.value.isMarker === true ? (version ?? deleted.value.version) : undefined
  return ['Deleted', [...asked, ['DeleteMarker', marker && true], ['DeleteMarkerVersionId', marker]]]
}

type Attempt = {
  readonly tries: number
  /** The blob lists read for the first objects. Empty on the first attempt, which assumes that they are inline. */
  readonly lists: readonly RangeResponse[]
}

function deleteFrom(
  context: Context,
  ask: Ask,
  keys: readonly string[],
  done: Done<void, Problem>,
  { tries, lists }: Attempt = { tries: TRIES, lists: [] },
): void {
  const { bucket } = ask
  const count = lists.length === 0 ? AT_ONCE : fitting(lists)
  const names = keys.slice(0, count).map((key) => latin1(utf8(key)))
  const heads = names.map((name) => headKey(bucket, name))
  const request = {
    compare: [
      ...guardCompares(ask),
      neverKept(bucket),
      ...asKnown(context, heads, tries),
      ...names.map((name, at) => unchanged(listKey(bucket, name), lists[at]?.kvs[0]?.modRevision ?? 0)),
    ],
    success: names.flatMap((name, at) => deletingObject(bucket, name, lists[at])),
    failure: [...guardRanges(ask), ...names.map((name) => range(listKey(bucket, name)))].map(reading),
  }
  context.store.commit(request, { ...ask, frees: true }, (result) => {
    if (!result.ok) return done(result)
    if (result.value.succeeded)
      return keys.length > count ? deleteFrom(context, ask, keys.slice(count), done) : done(ok())
    const answers = rangesOf(result.value)
    const rest = judgeGuards(ask, answers)
    if (!rest.ok) return done(rest)
    if (keepingOf(answers) !== undefined) return done(KEPT)
    if (ask.isGone?.() === true) return done(CHANGED)
    return deleteFrom(context, ask, keys, done, { tries: tries - 1, lists: rest.value })
  })
}

/** Returns how many of these objects fit in one transaction, at least one. */
function fitting(lists: readonly RangeResponse[]): number {
  let [count, sizeBytes] = [0, 0]
  for (const { kvs } of lists) {
    sizeBytes += kvs[0]?.value.length ?? 0
    if (count > 0 && sizeBytes > MOST_LIST_BYTES) break
    count++
  }
  return count
}

function deletingObject(bucket: string, name: string, list: RangeResponse | undefined): readonly RequestOp[] {
  const both = [deleting(headKey(bucket, name)), deleting(contentKey(bucket, name))]
  if (list === undefined || list.kvs.length === 0) return both
  const found = blobListOf(list)
  const blobs = found.ok ? found.value.blobs : []
  const [first] = blobs
  const freed = first === undefined ? [] : [putting(garbageKey(first), encodeBlobList({ blobs }))]
  return [...both, deleting(listKey(bucket, name)), ...freed]
}
