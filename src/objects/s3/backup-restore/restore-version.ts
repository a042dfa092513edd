/**
 * Restores an object version into a versioned bucket, under its original id. If the object has since been deleted or
 * overwritten, the restored version is added as the newest, so that no version is lost.
 */
import { err, failure, fromLatin1, ok, toHex, type Result } from '../../../platform/base/index.ts'
import type { ObjectHead, StoredBlob } from '../../metadata/index.ts'
import {
  bucketRange,
  contentKeys,
  deletePrefixOp,
  exists,
  FIRST_VERSION_ID,
  pinKey,
  isNullVersion,
  parseVersioning,
  range,
  unchanged,
  versionKey,
} from '../../metadata/index.ts'
import type { Compare, RangeRequest, RangeResponse, RequestOp } from '../../../protocol/etcd/index.ts'
import type { Random } from '../../../platform/world/index.ts'
import { blobListOf, headOf } from '../guard.ts'
import { failureOf } from '../admin-handlers.ts'
import { finish, type Plan } from '../commit-loop.ts'
import type { S3Error } from '../errors.ts'
import type { VersionState, ObjectName } from '../versioning/state.ts'
import { stateUnchanged, STATE_RANGES, stateIn, stateRanges } from '../versioning/state.ts'
import { addVersionOps, putCurrentOps, putNoncurrentOps } from '../versioning/version-ops.ts'
import type { ObjectContent } from '../write-unversioned.ts'
import { PIN_EXPIRED } from './pins.ts'

export type RestoredVersion = ObjectName & {
  /** The random id that the restoring client gave this object. */
  readonly file: string
  readonly hold: string
  readonly head: ObjectHead
  readonly content: ObjectContent
  readonly isOld: boolean
  /** What is above a noncurrent version in the backup, unless that is damaged. */
  readonly savedCurrent: ObjectHead | undefined
  readonly replaces: boolean
  /** Dry run: reports whether the version would be restored, before its content is uploaded. */
  readonly asks: boolean
  /**
   * The key prefix, in the garbage collection queue, that lists the uploaded blobs until the restored version
   * references them.
   */
  readonly writtenUnder: string
}

/** `kept`: the existing version stays. `left-out`: a noncurrent version does not fit into the object's history. */
export type RestoreOutcome = 'new' | 'kept' | 'left-out'

const RANDOM_BYTES = 8
const idOf = ({ version }: ObjectHead): string => version || FIRST_VERSION_ID

export type RestorePlan = Plan<Result<RestoreOutcome>>

export const noSuchBucket = (bucket: string): RestorePlan =>
  finish(err(failure('not-found', `cannot restore the object: there is no bucket ${bucket}`)))

export function planVersionRestore(random: Pick<Random, 'bytes'>, restored: RestoredVersion): RestorePlan {
  const ranges = rangesFor(restored)
  const planFrom = (responses: readonly RangeResponse[]): RestorePlan => {
    const [bucket, pin] = responses
    const pinRevision = pin?.kvs[0]?.createRevision
    if (bucket?.kvs.length === 0) return noSuchBucket(restored.bucket)
    if (pinRevision === undefined) return finish(err(PIN_EXPIRED))
    const seen = seenIn(restored, responses)
    if (!seen.ok) return finish(err(failureOf(seen.error)))
    const { state, conditions, modRevision } = seen.value
    // An earlier attempt, whose response was lost, already restored the version.
    if (modRevision > pinRevision || state.current?.invocation === restored.file) return finish(ok('new'))
    const operations = restoreOps(restored, seen.value, toHex(random.bytes(RANDOM_BYTES)))
    if (typeof operations === 'string') return finish(ok(operations))
    if (restored.asks) return finish(ok('new'))
    return {
      type: 'commit',
      compare: [exists(pinKey(restored.hold)), ...stateUnchanged(restored, state), ...conditions],
      success: [...operations, deletePrefixOp(restored.writtenUnder)],
      reread: ranges,
      frees: false,
      onCommit: () => finish(ok('new')),
      onConflict: planFrom,
    }
  }
  return { type: 'read', ranges, onRead: planFrom }
}

const listOf = ({ bucket, key, head }: RestoredVersion): Uint8Array =>
  fromLatin1(contentKeys(`${bucket}/${key}`, head).list)

const rangesFor = (restored: RestoredVersion): readonly RangeRequest[] => [
  bucketRange(restored.bucket),
  range(pinKey(restored.hold)),
  ...stateRanges(restored),
  range(versionKey(restored.bucket, restored.key, idOf(restored.head))),
  range(listOf(restored)),
]

/**
 * The stored state of the version being restored. `modRevision` is 0 if it is absent. Ids alone do not identify it: all
 * versions that predate versioning share one.
 */
type SeenVersion = {
  readonly state: VersionState
  readonly modRevision: number
  readonly isCurrent: boolean
  /** Whether a noncurrent version already has the restored version's id. */
  readonly isTaken: boolean
  readonly blobs: readonly StoredBlob[]
  readonly conditions: readonly Compare[]
}

function seenIn(
  restored: RestoredVersion,
  [bucket, , ...rest]: readonly RangeResponse[],
): Result<SeenVersion, S3Error> {
  const versioning = parseVersioning(bucket)
  const state = stateIn(versioning ?? NEVER, rest)
  if (!state.ok) return state
  const [old, list] = rest.slice(STATE_RANGES)
  const blobs = blobListOf(list)
  if (!blobs.ok) return blobs
  const { current, revisions } = state.value
  const isCurrent = current !== undefined && isSame(current, restored.head)
  const stored = old?.kvs[0]
  const storedHead = stored === undefined ? undefined : headOf(stored)
  if (storedHead?.ok === false) return storedHead
  const oldRevision = stored?.modRevision ?? 0
  const sameRevision = storedHead !== undefined && isSame(storedHead.value, restored.head) ? oldRevision : 0
  return ok({
    state: state.value,
    modRevision: isCurrent ? Math.max(revisions[0] ?? 0, revisions[1] ?? 0) : sameRevision,
    isCurrent,
    isTaken: oldRevision > 0,
    blobs: blobs.value.blobs,
    conditions: [
      unchanged(versionKey(restored.bucket, restored.key, idOf(restored.head)), oldRevision),
      unchanged(listOf(restored), list?.kvs[0]?.modRevision ?? 0),
    ],
  })
}

const isSame = (head: ObjectHead, other: ObjectHead): boolean =>
  idOf(head) === idOf(other) && head.etag === other.etag && head.modifiedMs === other.modifiedMs

const NEVER = { isOn: false, revision: 0, createdMs: 0 } as const

/** Returns the transaction operations that restore a version, or the outcome if there is nothing to write. */
function restoreOps(
  restored: RestoredVersion,
  seen: SeenVersion,
  random: string,
): readonly RequestOp[] | RestoreOutcome {
  const { isOld, replaces, savedCurrent } = restored
  const head = isOld ? restored.head : { ...restored.head, replacedMs: 0 }
  const { current, oldNull } = seen.state
  const content = head.isMarker ? undefined : restored.content
  const isStored = seen.modRevision > 0
  // The version exists, but its content may be lost: rewrite it if `replaces` is set.
  if (isStored && isOld === !seen.isCurrent) {
    if (!replaces || content === undefined) return 'kept'
    return (isOld ? putNoncurrentOps : putCurrentOps)(restored, head, content, seen.blobs)
  }
  if (current === undefined && isOld && savedCurrent !== undefined) {
    // It was restored earlier, and has been deleted since. A lifecycle rule does that to a delete marker that is alone.
    if (!savedCurrent.isMarker) return 'left-out'
    const below = restoreOps(restored, { ...seen, state: { ...seen.state, current: savedCurrent } }, random)
    return typeof below === 'string' ? below : [...putCurrentOps(restored, savedCurrent, undefined, []), ...below]
  }
  if (current === undefined) return putCurrentOps(restored, { ...head, replacedMs: 0 }, content, seen.blobs)
  if (isOld) {
    if (isStored) return 'kept'
    const hasNull = oldNull !== '' || isNullVersion(current)
    const fits = !seen.isTaken && idOf(head) > idOf(current) && !(hasNull && isNullVersion(head))
    return fits ? putNoncurrentOps(restored, { ...head, version: idOf(head) }, content, seen.blobs) : 'left-out'
  }
  if (content === undefined || !(current.isMarker || replaces)) return 'kept'
  return addVersionOps(restored, seen.state, { ...head, content, invocation: restored.file }, random).operations
}
