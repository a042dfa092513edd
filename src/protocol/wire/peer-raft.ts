/**
 * Encodes Raft messages: tag u8, group u32, from u64, to u64, term u64, then the type's fields in order, numbers as 8
 * bytes. Entries omit their index, because they are consecutive from prevIndex + 1.
 */
import type { Config, Entry, RaftMessage } from '../../raft/index.ts'
import { invariant, type GroupId, type LogIndex, type MemberId } from '../../platform/base/index.ts'
import type { Reader, Writer } from './reader-writer.ts'
import {
  fault,
  getBytes,
  getCount,
  getFlag,
  getIndex,
  getLength,
  getMember,
  getTerm,
  getU16,
  getU32,
  getU8,
  putBytes,
  putCount,
  putFlag,
  putU16,
  putU32,
  putU64,
  putU8,
} from './reader-writer.ts'

const TAG = {
  vote: 1,
  voteReply: 2,
  append: 3,
  appendReply: 4,
  heartbeat: 5,
  heartbeatReply: 6,
  snapshot: 7,
  readIndex: 8,
  readIndexReply: 9,
  timeoutNow: 10,
  commit: 11,
} as const satisfies Record<RaftMessage['type'], number>

/**
 * A heartbeat that requests a leader lease (with a trailing duration u32) and a reply that grants it have their own
 * tags. Other heartbeats keep the format of older servers, which are never asked for a lease.
 */
const LEADER_LEASE_TAG = { heartbeat: 12, heartbeatReply: 13 } as const

const TYPES: ReadonlyMap<number, RaftMessage['type']> = new Map<number, RaftMessage['type']>(
  [...Object.entries(TAG), ...Object.entries(LEADER_LEASE_TAG)].map(([type, tag]) => [
    tag,
    type as RaftMessage['type'],
  ]),
)

/** The size of a Raft message's header: tag, group, from, to and term. No message is shorter. */
export const MIN_RAFT_MESSAGE_BYTES = 29
const MIN_ENTRY_BYTES = 13
const MAX_INDEX = Number.MAX_SAFE_INTEGER

function tagOf(message: RaftMessage): number {
  if (message.type === 'heartbeat' && message.promiseMs > 0) return LEADER_LEASE_TAG.heartbeat
  if (message.type === 'heartbeatReply' && message.isPromised) return LEADER_LEASE_TAG.heartbeatReply
  return TAG[message.type]
}

export function putRaftMessage(writer: Writer, group: GroupId, message: RaftMessage): void {
  putU8(writer, tagOf(message))
  putU32(writer, group)
  putU64(writer, message.from)
  putU64(writer, message.to)
  putCount(writer, message.term)
  switch (message.type) {
    case 'vote':
      putFlag(writer, message.preVote)
      putFlag(writer, message.transfer)
      putCount(writer, message.lastIndex)
      return putCount(writer, message.lastTerm)
    case 'voteReply':
      putFlag(writer, message.preVote)
      return putFlag(writer, message.granted)
    case 'append':
      putCount(writer, message.prevIndex)
      putCount(writer, message.prevTerm)
      putCount(writer, message.commit)
      return putEntries(writer, message.prevIndex, message.entries)
    case 'appendReply':
      putCount(writer, message.index)
      putFlag(writer, message.rejected)
      putCount(writer, message.hintIndex)
      return putCount(writer, message.hintTerm)
    case 'heartbeat':
      putCount(writer, message.commit)
      putCount(writer, message.round)
      return message.promiseMs > 0 ? putU32(writer, message.promiseMs) : undefined
    case 'heartbeatReply':
      return putCount(writer, message.round)
    case 'commit':
      return putCount(writer, message.commit)
    case 'snapshot':
      putCount(writer, message.meta.index)
      putCount(writer, message.meta.term)
      return putConfig(writer, message.meta.config)
    case 'readIndex':
      return putCount(writer, message.context)
    case 'readIndexReply':
      putCount(writer, message.context)
      putCount(writer, message.index)
      return putFlag(writer, message.refused)
    case 'timeoutNow':
      return undefined
    default:
      return message satisfies never
  }
}

export function getRaftMessage(reader: Reader): { group: GroupId; message: RaftMessage } {
  const tag = getU8(reader)
  const type = TYPES.get(tag)
  if (type === undefined) fault(reader, 'unknown Raft message')
  // Every u32 is a valid group id.
  const group = getU32(reader) as GroupId
  const envelope = { from: getMember(reader), to: getMember(reader), term: getTerm(reader) }
  return { group, message: getBody(reader, type ?? 'timeoutNow', envelope, tag) }
}

function getBody(
  reader: Reader,
  type: RaftMessage['type'],
  envelope: Pick<RaftMessage, 'from' | 'to' | 'term'>,
  tag: number,
): RaftMessage {
  const { from, to, term } = envelope
  switch (type) {
    case 'vote': {
      const [preVote, transfer] = [getFlag(reader), getFlag(reader)]
      return { type, from, to, term, preVote, transfer, lastIndex: getIndex(reader), lastTerm: getTerm(reader) }
    }
    case 'voteReply':
      return { type, from, to, term, preVote: getFlag(reader), granted: getFlag(reader) }
    case 'append': {
      const prevIndex = getIndex(reader)
      const prevTerm = getTerm(reader)
      const commit = getIndex(reader)
      return { type, from, to, term, prevIndex, prevTerm, commit, entries: getEntries(reader, prevIndex) }
    }
    case 'appendReply': {
      const index = getIndex(reader)
      const rejected = getFlag(reader)
      return { type, from, to, term, index, rejected, hintIndex: getIndex(reader), hintTerm: getTerm(reader) }
    }
    case 'heartbeat': {
      const [commit, round] = [getIndex(reader), getCount(reader)]
      const promiseMs = tag === LEADER_LEASE_TAG.heartbeat ? getU32(reader) : 0
      if (promiseMs === 0 && tag !== TAG.heartbeat) fault(reader, 'a promise of no time')
      return { type, from, to, term, commit, round, promiseMs }
    }
    case 'heartbeatReply':
      return { type, from, to, term, round: getCount(reader), isPromised: tag === LEADER_LEASE_TAG.heartbeatReply }
    case 'commit':
      return { type, from, to, term, commit: getIndex(reader) }
    case 'snapshot': {
      const index = getIndex(reader)
      const metaTerm = getTerm(reader)
      return { type, from, to, term, meta: { index, term: metaTerm, config: getConfig(reader) } }
    }
    case 'readIndex':
      return { type, from, to, term, context: getCount(reader) }
    case 'readIndexReply': {
      const context = getCount(reader)
      return { type, from, to, term, context, index: getIndex(reader), refused: getFlag(reader) }
    }
    case 'timeoutNow':
      return { type, from, to, term }
    default:
      return type satisfies never
  }
}

/** Writes a count u32, and for each entry term u64, type u8 (0 normal, 1 config), length u32 and data. */
function putEntries(writer: Writer, prevIndex: LogIndex, entries: readonly Entry[]): void {
  putU32(writer, entries.length)
  let index: number = prevIndex
  for (const entry of entries) {
    index++
    invariant(entry.index === index, 'append-entries-consecutive', () => `index ${entry.index} where ${index} belongs`)
    putCount(writer, entry.term)
    putU8(writer, entry.type === 'config' ? 1 : 0)
    putBytes(writer, entry.data)
  }
}

function getEntries(reader: Reader, prevIndex: LogIndex): readonly Entry[] {
  const count = getLength(reader, MIN_ENTRY_BYTES)
  if (prevIndex > MAX_INDEX - count) {
    fault(reader, 'entries beyond the highest index')
    return []
  }
  const entries: Entry[] = []
  for (let i = 1; i <= count && reader.fault === undefined; i++) {
    const term = getTerm(reader)
    const type = getFlag(reader) ? 'config' : 'normal'
    entries.push({ index: (prevIndex + i) as LogIndex, term, type, data: getBytes(reader) })
  }
  return entries
}

const AUTO_LEAVE = 1
const WITH_LEVEL = 2

/**
 * Writes a Raft configuration: flags u8 (1: autoLeave, 2: a feature level u16 follows), then four member lists, each a
 * count u32 and ids u64. Members that do not support the feature level never receive it: they are disconnected by then.
 */
function putConfig(writer: Writer, config: Config): void {
  const { autoLeave, level } = config
  putU8(writer, (autoLeave ? AUTO_LEAVE : 0) | (level === undefined ? 0 : WITH_LEVEL))
  if (level !== undefined) putU16(writer, level)
  putMembers(writer, config.voters)
  putMembers(writer, config.votersOutgoing)
  putMembers(writer, config.learners)
  putMembers(writer, config.learnersNext)
}

function getConfig(reader: Reader): Config {
  const flags = getU8(reader)
  if (flags > (AUTO_LEAVE | WITH_LEVEL)) fault(reader, `flags ${flags} of a configuration`)
  const level = (flags & WITH_LEVEL) === 0 ? undefined : getU16(reader)
  const voters = getMembers(reader)
  const votersOutgoing = getMembers(reader)
  const learners = getMembers(reader)
  const config = { voters, votersOutgoing, learners, learnersNext: getMembers(reader) }
  return { ...config, autoLeave: (flags & AUTO_LEAVE) !== 0, ...(level !== undefined && { level }) }
}

function putMembers(writer: Writer, members: readonly MemberId[]): void {
  putU32(writer, members.length)
  for (const member of members) putU64(writer, member)
}

function getMembers(reader: Reader): readonly MemberId[] {
  const count = getLength(reader, 8)
  const members: MemberId[] = []
  for (let i = 0; i < count && reader.fault === undefined; i++) {
    const member = getMember(reader)
    const previous = members.at(-1)
    if (previous !== undefined && previous >= member) fault(reader, 'member ids not ascending')
    members.push(member)
  }
  return members
}
