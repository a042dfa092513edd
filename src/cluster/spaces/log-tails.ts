/** Finds the writes that the local replicas have logged and not applied. Without a quorum they never will. */
import { logIndex, whenAll, type GroupId } from '../../platform/base/index.ts'
import {
  decodeCommand,
  decodeSpaceChange,
  type CommandKind,
  type LogTail,
  type SpaceChange,
} from '../../protocol/wire/index.ts'
import { spacesOn } from '../../replication/replica/index.ts'
import type { LogEntry } from '../../storage/wal/index.ts'
import { HOME_GROUP } from '../member/index.ts'
import type { SpacesContext } from './context.ts'

/** A longer tail is taken to end with a write. */
const MAX_READ_BYTES = 65_536
/** What an idle cluster logs, and no backup misses. */
const HOUSEKEEPING: ReadonlySet<CommandKind> = new Set<CommandKind>([
  'clock',
  'uptime',
  'autoCompact',
  'leaseCheckpoints',
  'leaseExpiry',
  'partialExpiry',
  'member',
])
const CATALOGUE_HOUSEKEEPING: readonly SpaceChange['type'][] = ['identify', 'fenced', 'prefer', 'mark']

function mayBeWrite({ type, data }: LogEntry): boolean {
  if (type === 'config' || data.length === 0) return false
  const command = decodeCommand(data)
  if (!command.ok) return true
  if (command.value.kind !== 'space') return !HOUSEKEEPING.has(command.value.kind)
  const change = decodeSpaceChange(command.value.body)
  return !change.ok || !CATALOGUE_HOUSEKEEPING.includes(change.value.type)
}

export function readLogTails({ member, home }: SpacesContext, done: (tails: readonly LogTail[]) => void): void {
  const strong = spacesOn(home.spaces(), member.self).filter(({ kind }) => kind !== 'available')
  const logged = [{ name: 'default', number: HOME_GROUP }, ...strong].filter(({ number }) => member.groups.has(number))
  const tails: LogTail[] = []
  if (logged.length === 0) return done(tails)
  const oneDone = whenAll(logged.length, () => done(tails))
  for (const { name, number } of logged)
    readTail(member, number, (tail) => {
      tails.push({ space: name, ...tail })
      oneDone()
    })
}

function readTail(
  { groups, storage }: SpacesContext['member'],
  group: GroupId,
  done: (tail: Omit<LogTail, 'space'>) => void,
): void {
  const status = groups.get(group)?.status()
  if (status === undefined) return done({ appliedIndex: 0, lastWriteIndex: 0, isRecovering: true, hasLeader: false })
  const { appliedIndex, commitIndex, durableIndex, leader } = status
  const hasLeader = leader !== undefined
  const state = { appliedIndex, hasLeader, isRecovering: !hasLeader && appliedIndex < commitIndex }
  if (durableIndex <= appliedIndex) return done({ ...state, lastWriteIndex: 0 })
  return storage.log.read(group, logIndex(appliedIndex + 1), durableIndex, MAX_READ_BYTES, (read) => {
    const isWhole = read.ok && read.value.at(-1)?.index === durableIndex
    done({ ...state, lastWriteIndex: isWhole ? (read.value.findLast(mayBeWrite)?.index ?? 0) : durableIndex })
  })
}
