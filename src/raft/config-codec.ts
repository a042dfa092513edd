/**
 * Encodes Raft configurations for log entries, snapshots and the log base, little-endian: version u8, flags u8 (1:
 * autoLeave), in version 2 the feature level u16, then four lists (voters, outgoing, learners, learnersNext), each a
 * count u8 and ids u64. In a log entry, the proposer's context may follow.
 *
 * Feature level 0 is written as version 1, the only one that servers without feature levels read.
 */
import type { MemberId, Result } from '../platform/base/index.ts'
import { concatBytes, EMPTY, err, failure, invariant, memberId, ok } from '../platform/base/index.ts'
import type { Config } from './types.ts'

const VERSION = 1
const VERSION_WITH_LEVEL = 2
const MAX_LEVEL = 0xffff
const MAX_MEMBERS = 255

export function encodeConfig(config: Config): Uint8Array {
  const lists = [config.voters, config.votersOutgoing, config.learners, config.learnersNext]
  const { level = 0 } = config
  invariant(level <= MAX_LEVEL, 'config-level', () => `level ${level}`)
  const headBytes = level === 0 ? 2 : 4
  const bytes = new Uint8Array(headBytes + lists.reduce((sum, list) => sum + 1 + list.length * 8, 0))
  const view = new DataView(bytes.buffer)
  bytes[0] = level === 0 ? VERSION : VERSION_WITH_LEVEL
  bytes[1] = config.autoLeave ? 1 : 0
  if (level > 0) view.setUint16(2, level, true)
  let offset = headBytes
  for (const list of lists) {
    bytes[offset++] = list.length
    for (const id of list) {
      view.setBigUint64(offset, id, true)
      offset += 8
    }
  }
  return bytes
}

/** Encodes a configuration log entry: the configuration, then the proposer's opaque `context`. */
export function encodeConfigEntry(config: Config, context: Uint8Array = EMPTY): Uint8Array {
  return context.length === 0 ? encodeConfig(config) : concatBytes([encodeConfig(config), context])
}

/**
 * Decodes a configuration. Failures: data-newer for one of a later version, protocol-error for all other bytes that
 * encodeConfig does not produce.
 */
export function decodeConfig(bytes: Uint8Array): Result<Config> {
  const decoded = decodeConfigEntry(bytes)
  if (!decoded.ok) return decoded
  const { config, context } = decoded.value
  return context.length === 0
    ? ok(config)
    : err(failure('protocol-error', `a Raft configuration is followed by ${context.length} unexpected bytes`))
}

/**
 * Decodes a configuration log entry into the configuration and the proposer's opaque `context`, which may be empty and
 * is a view of `bytes`.
 */
export function decodeConfigEntry(
  bytes: Uint8Array,
): Result<{ readonly config: Config; readonly context: Uint8Array }> {
  const malformed = (why: string): Result<never> =>
    err(failure('protocol-error', `a Raft configuration of ${bytes.length} bytes is malformed: ${why}`))
  if (bytes.length < 6) return malformed('too short')
  const version = bytes[0] as number
  if (version > VERSION_WITH_LEVEL) {
    return err(failure('data-newer', `a Raft configuration has format ${version}; this version knows up to 2`))
  }
  if (version === 0) return malformed('version 0')
  if ((bytes[1] as number) > 1) return malformed(`flags ${bytes[1]}`)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const level = version === VERSION_WITH_LEVEL ? view.getUint16(2, true) : undefined
  if (level === 0) return malformed('level 0')
  let offset = level === undefined ? 2 : 4
  const lists: MemberId[][] = []
  for (let i = 0; i < 4; i++) {
    const count = bytes[offset++]
    if (count === undefined || count > MAX_MEMBERS || offset + count * 8 > bytes.length)
      return malformed('a list is cut off')
    const list: MemberId[] = []
    for (let j = 0; j < count; j++) {
      const id = view.getBigUint64(offset, true)
      const last = list.at(-1)
      if (id === 0n || (last !== undefined && id <= last)) return malformed('ids are not ascending')
      list.push(memberId(id))
      offset += 8
    }
    lists.push(list)
  }
  const [voters, votersOutgoing, learners, learnersNext] = lists as [MemberId[], MemberId[], MemberId[], MemberId[]]
  const config: Config = {
    voters,
    votersOutgoing,
    learners,
    learnersNext,
    autoLeave: bytes[1] === 1,
    ...(level !== undefined && { level }),
  }
  return ok({ config, context: bytes.subarray(offset) })
}
