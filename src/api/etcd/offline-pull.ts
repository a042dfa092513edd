/** skein.v1.Devices/Pull: streams changes under an offline client's permitted prefixes from the local replica. */
import {
  EMPTY,
  err,
  excerpt,
  failure,
  ok,
  startsWith,
  text,
  type Failure,
  type Result,
} from '../../platform/base/index.ts'
import type { Watching, WatchUpdate, WatchSpec } from '../../replication/crdt/index.ts'
import { MAX_ENTRY_KEY_BYTES, decodeEntryKey, prefixesOf, latestFirst } from '../../replication/crdt/index.ts'
import type { StreamHandler } from '../listener/index.ts'
import type { AvailableReplica } from '../../cluster/spaces/index.ts'
import type { CrdtEntry, DeviceEntry, DevicePullResponse, DeviceToken, Dot } from '../../protocol/wire/index.ts'
import { DEVICE_PULL, DEVICE_PULL_RESPONSE, VALUE_TYPE } from '../../protocol/wire/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import { verifyOfflineToken, refusalOfPerson, refusalOfToken, type DeviceUsers } from './offline-push.ts'
import { toStatus } from './errors.ts'
import type { TokenClock } from '../../cluster/member/index.ts'

/** An idle stream gets a heartbeat at this interval. */
const HEARTBEAT_MS = 15_000
const MAX_PREFIXES = 64

export interface DevicePulls {
  handler(replica: AvailableReplica, users: DeviceUsers): StreamHandler
  /** Closes all pull streams at shutdown. */
  stop(): void
}

export function createDevicePulls({ clock }: Pick<World, 'clock'>, tokenClock: TokenClock): DevicePulls {
  const open = new Set<(reason: Failure) => void>()
  return {
    handler: (replica, users) => (call) => {
      let watching: Watching | undefined
      let silence: Timer | undefined
      let isClosed = false
      const close = (): boolean => {
        if (isClosed) return false
        isClosed = true
        open.delete(end)
        silence?.cancel()
        watching?.close()
        return true
      }
      const end = (reason: Failure): void => {
        if (close()) call.finish(toStatus(reason))
      }
      open.add(end)

      const begin = (message: Uint8Array): void => {
        const token = verifyOfflineToken(replica, users, call.metadata, tokenClock)
        const spec = token.ok ? specOf(message, token.value) : token
        if (!token.ok || !spec.ok)
          return end(
            spec.ok ? failure('internal', 'the offline client’s token was rejected without a reason') : spec.error,
          )
        const buildResponse = createResponseBuilder(replica, spec.value.after)
        const send = (response: DevicePullResponse): boolean => {
          const refusal = refusalOfToken(replica, users, token.value, tokenClock)
          if (refusal !== undefined) {
            end(refusal)
            return false
          }
          silence?.cancel()
          silence = clock.setTimer(HEARTBEAT_MS, () =>
            send(buildResponse({ cells: [], vector: undefined, isReset: false })),
          )
          return call.send(DEVICE_PULL_RESPONSE.encode(response))
        }
        const opened = replica.watch(spec.value, { deliver: (updates) => send(buildResponse(updates)), end })
        if (!opened.ok) return end(opened.error)
        watching = opened.value
        return undefined
      }
      return {
        onMessage(message) {
          if (watching === undefined && !isClosed) begin(message)
        },
        onHalfClose() {
          // The client sends a single request and may half-close at once.
        },
        onWritable: () => watching?.resume(),
        onCancel: () => void close(),
      }
    },
    stop() {
      for (const end of Array.from(open))
        end(failure('stopping', 'cannot sync the offline client: this server is shutting down'))
    },
  }
}

function specOf(message: Uint8Array, token: DeviceToken): Result<WatchSpec> {
  const request = DEVICE_PULL.decode(message)
  if (!request.ok) return request
  const { prefixes, seen } = request.value
  const { person, read, write } = token
  const refusal = refusalOfPerson(token, request.value.person)
  if (refusal !== undefined) return err(refusal)
  if (prefixes.length === 0 || prefixes.length > MAX_PREFIXES)
    return err(
      failure('invalid-request', `an offline client must sync 1 to ${MAX_PREFIXES} prefixes, not ${prefixes.length}`),
    )
  const forbidden = prefixes.find((prefix) => ![...read, ...write].some((allowed) => startsWith(prefix, allowed)))
  if (forbidden !== undefined)
    return err(
      failure(
        'permission-denied',
        `the token of ${person} does not allow reading the prefix ${excerpt(text(forbidden))}`,
      ),
    )
  const tooLong = prefixes.find(({ length }) => length > MAX_ENTRY_KEY_BYTES)
  if (tooLong !== undefined) {
    const why = `it has ${tooLong.length} bytes, the limit is ${MAX_ENTRY_KEY_BYTES}`
    return err(failure('invalid-request', `cannot sync the prefix ${excerpt(text(tooLong))}: ${why}`))
  }
  const widest = prefixes.filter(
    (prefix, index) =>
      !prefixes.some((other, at) => startsWith(prefix, other) && (other.length < prefix.length || at < index)),
  )
  return ok({
    prefixes: widest.flatMap((name) => prefixesOf({ name, map: EMPTY, prefix: true })),
    after: seen.length === 0 ? undefined : new Map(seen.map(({ run, number }) => [run, number])),
    withExisting: seen.length === 0,
  })
}

/** Returns a builder of pull responses. Each carries only the version vector entries that changed since the last. */
function createResponseBuilder(
  { clusterId: generation, memberId: server, devices }: AvailableReplica,
  after: WatchSpec['after'],
): (update: Pick<WatchUpdate, 'cells' | 'vector' | 'isReset'>) => DevicePullResponse {
  let sentVector = new Map(after)
  return ({ cells, vector, isReset }) => {
    if (isReset) sentVector = new Map()
    const seen: Dot[] = []
    for (const [run, number] of vector ?? []) {
      if (sentVector.get(run) === number) continue
      sentVector.set(run, number)
      seen.push({ run, number })
    }
    const updates = cells.flatMap((entryKey) => entryOf(entryKey) ?? [])
    return {
      life: generation,
      server,
      door: devices.door,
      cells: updates,
      seen,
      whole: vector !== undefined,
      reset: isReset,
    }
  }
}

function entryOf({ key, held }: CrdtEntry): DeviceEntry | undefined {
  const valueName = decodeEntryKey(key)
  if (valueName === undefined) return undefined
  const { type, name, map, element } = valueName
  const values = latestFirst(held).map(({ dot, bytes, timeMs, shares }) => ({
    run: dot.run,
    number: dot.number,
    value: bytes,
    timeMs,
    sum: BigInt.asIntN(
      64,
      shares.reduce((sum, share) => sum + share.sum, 0n),
    ),
  }))
  return { type: VALUE_TYPE[type], name, map, element, values }
}
