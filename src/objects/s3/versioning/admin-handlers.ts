/** The RPCs behind `skein bucket versions` (versioning plus its lifecycle rule) and `undelete`. */
import { EMPTY, failure, fromLatin1, latin1, type Failure } from '../../../platform/base/index.ts'
import { toStatus } from '../../../api/etcd/index.ts'
import { bucketRange, parseVersioning, putOp, range, unchanged } from '../../metadata/index.ts'
import type { Call, UnaryHandler } from '../../../api/listener/index.ts'
import type { VersioningResponse } from '../../../protocol/wire/index.ts'
import {
  VERSIONING_REQUEST,
  UNDELETE_REQUEST,
  VERSIONING_RESPONSE,
  UNDELETE_RESPONSE,
  OBJECT_PATHS,
} from '../../../protocol/wire/index.ts'
import type { S3Users } from '../authorization.ts'
import { internalRequest } from '../request.ts'
import { failureOf } from '../admin-handlers.ts'
import type { OperationContext } from '../context.ts'
import { withVersionsRule } from '../lifecycle/configuration.ts'
import { recordRunDayOp } from '../lifecycle/daily-task.ts'
import { rulesKey } from '../lifecycle/keys.ts'
import { retentionOf } from '../lifecycle/retention.ts'
import { setVersioning } from './bucket-versioning.ts'
import { undelete } from './undelete.ts'

const TIMEOUT_MS = 10_000

/** Versioning states as reported to the CLI. */
const STATES = { never: 'never', on: 'on', off: 'off' } as const

export function versioningHandlers(context: OperationContext, users: S3Users): ReadonlyMap<string, UnaryHandler> {
  const { store, clock } = context
  const untilOf = ({ deadlineMs }: Call): number => Math.min(deadlineMs, clock.monotonicMs() + TIMEOUT_MS)

  const show = (bucket: string, call: Call): void =>
    store.read([bucketRange(bucket), range(rulesKey(bucket))], untilOf(call), (responses) => {
      if (!responses.ok) return call.fail(toStatus(failureOf(responses.error)))
      const [found, rules] = responses.value
      if (found === undefined || found.kvs.length === 0) return call.fail(toStatus(MISSING))
      const versioning = parseVersioning(found)
      const state = versioning === undefined ? STATES.never : versioning.isOn ? STATES.on : STATES.off
      return call.respond([
        VERSIONING_RESPONSE.encode({ state, ...retentionOf(rules?.kvs[0]?.value) } satisfies VersioningResponse),
      ])
    })

  /** Write the lifecycle rule before enabling versioning: after a partial failure, versions would otherwise pile up. */
  const writeRule = (bucket: string, days: number, call: Call, then: () => void): void => {
    const key = rulesKey(bucket)
    store.read([range(key)], untilOf(call), (responses) => {
      if (!responses.ok) return call.fail(toStatus(failureOf(responses.error)))
      const stored = responses.value[0]?.kvs[0]
      const request = {
        compare: [unchanged(key, stored?.modRevision ?? 0)],
        success: [
          putOp(key, withVersionsRule(stored?.value, days)),
          recordRunDayOp(bucket, { nowMs: clock.wallMs(), dayMs: context.dayMs }),
        ],
        failure: [],
      }
      return store.commit(request, { untilMs: untilOf(call), frees: true }, (result) => {
        if (!result.ok) return call.fail(toStatus(failureOf(result.error)))
        return result.value.succeeded ? then() : writeRule(bucket, days, call, then)
      })
    })
  }

  const versioningHandler: UnaryHandler = (message, call) => {
    const request = VERSIONING_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, act, days } = request.value
    const change = (isOn: boolean): void =>
      setVersioning(context, { bucket, untilMs: untilOf(call) }, isOn, (done) =>
        done.ok ? show(bucket, call) : call.fail(toStatus(failureOf(done.error))),
      )
    if (act === 'show') return show(bucket, call)
    if (act === 'off') return change(false)
    if (act !== 'on' || days < 1 || days > MAX_DAYS) return call.fail(toStatus(NO_DAYS))
    return store.read([bucketRange(bucket)], untilOf(call), (responses) => {
      if (!responses.ok) return call.fail(toStatus(failureOf(responses.error)))
      if (responses.value[0]?.kvs.length === 0) return call.fail(toStatus(MISSING))
      return writeRule(bucket, days, call, () => change(true))
    })
  }

  const undeleteHandler: UnaryHandler = (message, call) => {
    const request = UNDELETE_REQUEST.decode(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const { bucket, prefix, withinMs, isDryRun, withExpired, keepsPrivate, isExact, after } = request.value
    const caller = users.callerOf(call)
    const user = caller === undefined || caller.isRoot ? undefined : users.numberOf(caller.name)
    // A user who was never assigned a user number has never been granted access to a bucket.
    if (user === undefined && caller?.isRoot === false) return call.fail(toStatus(NO_PERMISSION))
    const req = internalRequest({ bucket, key: '', user, untilMs: untilOf(call) })
    const sinceMs = clock.wallMs() - withinMs
    const undeletion = {
      prefix: latin1(prefix),
      after: latin1(after),
      sinceMs,
      withExpired,
      keepsPrivate,
      isDryRun,
      isExact,
    }
    return undelete(context, req, undeletion, (done) => {
      if (!done.ok) return call.fail(toStatus(failureOf(done.error)))
      const { keys, next, expirations, withheld } = done.value
      const response = {
        keys: keys.map(fromLatin1),
        next: next === undefined ? EMPTY : fromLatin1(next),
        expirations,
        withheld: withheld.map(fromLatin1),
      }
      return call.respond([UNDELETE_RESPONSE.encode(response)])
    })
  }
  return new Map([
    [OBJECT_PATHS.keep, versioningHandler],
    [OBJECT_PATHS.undelete, undeleteHandler],
  ])
}

const MISSING: Failure = failure('invalid-request', 'cannot manage versioning: there is no such bucket')
const MAX_DAYS = 36_500
const NO_DAYS: Failure = failure(
  'invalid-request',
  `the retention of noncurrent versions must be 1 to ${MAX_DAYS} days`,
)
const NO_PERMISSION: Failure = failure('permission-denied', 'undeleting objects needs write permission on the bucket')
