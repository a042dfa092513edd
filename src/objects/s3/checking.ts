/** Finds objects that have lost data, or would if the given servers were lost. */
import type { Done, Result } from '../../platform/base/index.ts'
import { EMPTY, fromLatin1, latin1, ok } from '../../platform/base/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import type { UnaryHandler } from '../../api/listener/index.ts'
import type { CheckFilesRequest, CheckFilesResponse, FilesServer, LostFile } from '../../protocol/wire/index.ts'
import { decodeCheckFilesRequest, encodeCheckFilesResponse } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { failureOf } from './handlers.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { FilesHealth, InspectFiles } from '../metadata/index.ts'
import type { Context } from './service-types.ts'
import type { Store } from './store.ts'
import {
  behind,
  decodeLostBlob,
  decodeBlobList,
  LISTS,
  LOST_BLOBS,
  NAMED_LISTS,
  range,
  versionIn,
} from '../metadata/index.ts'

export type CheckingContext = Pick<Context, 'pageRecords'> & {
  readonly world: Pick<World, 'clock'>
  readonly store: Pick<Store, 'read'>
  readonly inspect: InspectFiles
  /** The members with a replica of the object metadata space, which includes inline objects. */
  readonly nameCopies: () => readonly bigint[]
  /** How many replicas the object metadata space is missing. */
  readonly missingNameCopies: () => number
  /** Calls back once this server's view of the catalogue is up to date. */
  readonly refresh: (untilMs: number, done: (fresh: Result<void>) => void) => void
}

const PATIENCE_MS = 10_000
const PAGE = 100
const LOST_PAGE = 1_000
/** Limits on the size and duration of one response. The caller paginates. */
const MOST_PAGES = 10
const LONGEST_MS = 2_000

export const checkHandler =
  (context: CheckingContext): UnaryHandler =>
  (message, call) => {
    const request = decodeCheckFilesRequest(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const untilMs = Math.min(call.deadlineMs, context.world.clock.monotonicMs() + PATIENCE_MS)
    const check = (): void =>
      checkFiles(context, request.value, untilMs, (checked) => {
        if (checked.ok) call.respond([encodeCheckFilesResponse(checked.value)])
        else call.fail(toStatus(failureOf(checked.error)))
      })
    if (context.nameCopies().length > 0) return check()
    // A server that has just started may not know the object metadata space yet.
    return context.refresh(untilMs, (fresh) => (fresh.ok ? check() : call.fail(toStatus(fresh.error))))
  }

function checkFiles(
  context: CheckingContext,
  { without, after, bucket }: CheckFilesRequest,
  untilMs: number,
  done: Done<CheckFilesResponse, Problem>,
): void {
  const names = context.nameCopies()
  // No bucket has been created yet.
  if (names.length === 0)
    return done(ok({ files: [], next: EMPTY, servers: [], nameCopies: 0, nameCopiesLeft: 0, missing: 0 }))
  return context.inspect(without, untilMs, (health) => {
    if (health === undefined) return done(UNREACHED)
    const { endangered, away } = health
    // An unreachable member may never return, so its replica does not count.
    const left = names.filter((id) => !without.includes(id) && !away.has(id))
    const named = { nameCopies: names.length, nameCopiesLeft: left.length }
    // Missing metadata replicas count in addition to missing blob replicas.
    const counts = { ...named, missing: health.missing + context.missingNameCopies() }
    const servers = [...health.servers, ...awayWithNames(names, health)]
    return readLost(context, untilMs, (lost) => {
      if (!lost.ok) return done(lost)
      if (lost.value.size === 0 && endangered.size === 0)
        return done(ok({ files: [], next: EMPTY, servers, ...counts }))
      return findFiles(context, { lost: lost.value, endangered, bucket, after: latin1(after), untilMs }, (found) =>
        done(found.ok ? ok({ ...found.value, servers, ...counts }) : found),
      )
    })
  })
}

/** Unreachable members that hold only metadata. They are reported too: inline objects are under-replicated. */
const awayWithNames = (names: readonly bigint[], { servers, away }: FilesHealth): readonly FilesServer[] =>
  names
    .filter((id) => away.has(id) && servers.every(({ memberId }) => memberId !== id))
    .map((memberId) => ({ memberId, isAway: true, parts: 0, bytes: 0, late: 0, unchecked: 0, isFull: false }))

const UNREACHED = problem('ServiceUnavailable', 'Object metadata (.files) could not be read: try again.')

/** Reads the number of lost bytes of each damaged blob, by blob id. */
function readLost({ store }: CheckingContext, untilMs: number, done: Done<ReadonlyMap<string, number>, Problem>): void {
  const lost = new Map<string, number>()
  const page = (from: string): void =>
    store.read([range(fromLatin1(from), fromLatin1(behind(LOST_BLOBS)), LOST_PAGE)], untilMs, (answers) => {
      if (!answers.ok) return done(answers)
      const stored = answers.value[0]?.kvs ?? []
      for (const { key, value } of stored) {
        const blob = decodeLostBlob(value)
        lost.set(latin1(key).slice(latin1(key).lastIndexOf('/') + 1), blob.ok ? blob.value.lostBytes : 0)
      }
      const last = stored.at(-1)
      return last === undefined || stored.length < LOST_PAGE ? done(ok(lost)) : page(`${latin1(last.key)}\0`)
    })
  page(LOST_BLOBS)
}

type Search = {
  readonly lost: ReadonlyMap<string, number>
  readonly endangered: ReadonlySet<number>
  readonly bucket: string
  readonly after: string
  readonly untilMs: number
}

/** The key prefixes of blob lists: for null versions, and for all other versions. */
const ALL_LISTS = [LISTS, NAMED_LISTS] as const

/** Scans the blob lists of all objects, because there is no index from blob to object. */
function findFiles(
  { world: { clock }, store, pageRecords = PAGE }: CheckingContext,
  { lost, endangered, bucket: within, after, untilMs }: Search,
  done: Done<Pick<CheckFilesResponse, 'files' | 'next'>, Problem>,
): void {
  const files: LostFile[] = []
  const prefixes = ALL_LISTS.map((lists) => (within === '' ? lists : `${lists}${within}/`))
  const endMs = Math.min(untilMs, clock.monotonicMs() + LONGEST_MS)
  const page = (prefix: string, at: string): void =>
    store.read([range(fromLatin1(at), fromLatin1(behind(prefix)), pageRecords)], untilMs, (answers) => {
      if (!answers.ok) return done(answers)
      const stored = answers.value[0]?.kvs ?? []
      for (const { key, value } of stored) {
        const list = decodeBlobList(value)
        const blobs = list.ok ? list.value.blobs : []
        const lostBytes = blobs.reduce((sum, { id }) => sum + (lost.get(id) ?? 0), 0)
        if (lostBytes === 0 && !blobs.some(({ shard }) => endangered.has(shard))) continue
        const listed = latin1(key).slice(LISTS.length)
        const { name: path, id } = prefix.startsWith(LISTS) ? { name: listed, id: '' } : versionIn(listed)
        const [, bucket = '', name = ''] = /^([^/]*)\/([^]*)$/.exec(path) ?? []
        const sizeBytes = blobs.reduce((sum, blob) => sum + blob.sizeBytes, 0)
        files.push({ bucket, key: fromLatin1(name), sizeBytes, lostBytes, version: id })
      }
      const last = stored.at(-1)
      const isOver = last === undefined || stored.length < pageRecords
      const following = isOver ? prefixes[prefixes.indexOf(prefix) + 1] : prefix
      if (following === undefined) return done(ok({ files, next: EMPTY }))
      const next = isOver ? following : `${latin1(last.key)}\0`
      if (files.length >= MOST_PAGES * pageRecords || clock.monotonicMs() >= endMs)
        return done(ok({ files, next: fromLatin1(next) }))
      return page(following, next)
    })
  // The caller's cursor is used only if it points into the blob lists.
  const [first = LISTS] = prefixes
  const begun = prefixes.find((prefix) => after.startsWith(prefix))
  page(begun ?? first, begun === undefined ? first : after)
}
