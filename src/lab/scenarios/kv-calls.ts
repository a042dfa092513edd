/** Generates and sends key-value calls, and records them for the checkers. */
import { crc32, SkeinError, strictText, utf8 } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS } from '../../protocol/etcd/index.ts'
import type { Draws } from '../sim/keyed-random.ts'
import type { Answer, Call, HistoryRecorder } from '../checkers/index.ts'

/** Pads a value with dots to vary its size. The number of dots is derived from the value's checksum. */
function padded(value: string, longestPadding: number): string {
  return value + '.'.repeat(crc32(utf8(value)) % (longestPadding + 1))
}

/** Strips a stored value's padding. A corrupt value is returned unchanged, so that the checker rejects it. */
function unpadded(stored: string, longestPadding: number): string {
  const value = stored.replace(/\.+$/, '')
  return padded(value, longestPadding) === stored ? value : stored
}

/** Draws a get, put, compare-and-set or delete; writes use `value`. */
export function drawCall(draws: Draws, item: number, value: string, lastSeen: string | undefined): Call {
  const u = draws.fraction(item)
  if (u < 0.4) return { type: 'get' }
  if (u < 0.75) return { type: 'put', value }
  if (u < 0.95) return { type: 'compareAndSet', expected: lastSeen, value }
  return { type: 'delete' }
}

export type Recording = {
  readonly history: HistoryRecorder
  /** Maximum padding per value, in bytes. */
  readonly longestPadding?: number
  /** Whether to use lease reads. */
  readonly trustsClocks?: boolean | undefined
}

/** Performs a call and records it in the history as client `name`. Returns undefined if it failed. */
export async function perform(
  client: Client,
  { history, longestPadding = 0, trustsClocks = false }: Recording,
  name: string,
  key: string,
  call: Call,
): Promise<Answer | undefined> {
  const end = history.invoke(name, key, call)
  try {
    const answer = await ask(client, key, call, { longestPadding, trustsClocks })
    end({ type: 'answered', answer })
    return answer
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    const isUnknown = error.code === 'timed-out' || error.code === 'outcome-unknown'
    end(isUnknown && call.type !== 'get' ? { type: 'unknown' } : { type: 'none' })
    return undefined
  }
}

async function ask(
  client: Client,
  keyText: string,
  call: Call,
  { longestPadding, trustsClocks }: Required<Omit<Recording, 'history'>>,
): Promise<Answer> {
  const key = utf8(keyText)
  const bytesOf = (value: string): Uint8Array => utf8(padded(value, longestPadding))
  switch (call.type) {
    case 'get': {
      const response = await client.range({ key }, { trustClocks: trustsClocks === true })
      const [kv] = response.kvs
      const revision = response.header?.revision ?? 0
      return kv === undefined
        ? { revision, value: undefined }
        : { revision, value: unpadded(strictText(kv.value) ?? '', longestPadding), modRevision: kv.modRevision }
    }
    case 'put': {
      const response = await client.put(key, bytesOf(call.value))
      return { revision: response.header?.revision ?? 0 }
    }
    case 'delete': {
      const response = await client.deleteRange({ key })
      return { revision: response.header?.revision ?? 0, changed: response.deleted > 0 }
    }
    case 'compareAndSet': {
      const base = { key, rangeEnd: new Uint8Array(0), result: COMPARE_RESULT.equal }
      const compare =
        call.expected === undefined
          ? { ...base, target: COMPARE_TARGET.version, operand: { type: 'version', revision: 0 } as const }
          : {
              ...base,
              target: COMPARE_TARGET.value,
              operand: { type: 'value', value: bytesOf(call.expected) } as const,
            }
      const put = { ...PUT_DEFAULTS, key, value: bytesOf(call.value) }
      const response = await client.txn({ compare: [compare], success: [{ type: 'put', put }], failure: [] })
      return { revision: response.header?.revision ?? 0, changed: response.succeeded }
    }
    default:
      return call satisfies never
  }
}
