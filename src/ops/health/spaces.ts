/** Health checks for spaces: no leader, missing replicas and moving replicas. */
import type { SpaceInfo } from '../../client/index.ts'
import type { Finding } from './findings.ts'
import { majorityOf } from './cluster-state.ts'
import type { Commands } from './commands.ts'

/** Maximum number of spaces named in a warning. An error names all. */
const MAX_EVIDENCE = 5

export function examineSpaces(allSpaces: readonly SpaceInfo[], commands: Pick<Commands, 'line'>): readonly Finding[] {
  // Skip the space `default`: it has a replica on every member, so the cluster-level checks already cover it.
  const spaces = allSpaces.filter(({ name }) => name !== 'default')
  const leaderless = spaces.filter(
    (space) => space.kind !== 'available' && (space.leader === undefined || lacksQuorum(space)),
  )
  const withoutStorage = spaces.filter((space) => !leaderless.includes(space) && !canStore(space))
  const moving = spaces.filter((space) => movesOf(space) !== '')
  const missing = spaces.filter((space) => !moving.includes(space) && space.replicas.length < space.wanted)
  return [
    ...finding(leaderless, placesOf, {
      code: 'space-without-leader',
      severity: 'error',
      what: `No server leads ${count(leaderless)}${leaderless.every(lacksQuorum) ? ': too few replicas can be reached for a quorum' : ''}.`,
      fix: `Bring back the servers that have them: ${commands.line('space list')}`,
    }),
    ...finding(withoutStorage, placesOf, {
      code: 'space-not-stored',
      severity: 'error',
      what: `Nothing can be written to ${count(withoutStorage)}: too few replicas can persist writes.`,
      fix: withoutStorage.some(({ replicas }) => replicas.some(({ isFull }) => isFull))
        ? 'Free space on the full disks, or make them larger.'
        : `Bring back the servers that have them: ${commands.line('space list')}`,
    }),
    ...finding(missing, ({ name, replicas, wanted }) => `${name} has ${replicas.length} of ${wanted} replicas`, {
      code: 'copies-missing',
      severity: 'warning',
      what: `Replicas of ${count(missing)} are missing.`,
      fix: 'Add a server, or bring one back: replicas are placed on it automatically.',
    }),
    ...finding(moving, (space) => `${space.name}: ${movesOf(space)}`, {
      code: 'copies-moving',
      severity: 'warning',
      what: `Replicas of ${count(moving)} are moving.`,
      fix: 'Wait: spaces stay available while their replicas move.',
    }),
  ]
}

function lacksQuorum({ replicas }: SpaceInfo): boolean {
  const voters = replicas.filter(({ state }) => state !== 'joining')
  return voters.filter(({ isAway }) => isAway !== true).length < majorityOf(voters.length)
}

const nameAndState = ({ name, isFull, isAway }: SpaceInfo['replicas'][number]): string =>
  isFull === true ? `${name} (disk full)` : isAway === true ? `${name} (unreachable)` : name

const placesOf = ({ name, replicas }: SpaceInfo): string => `${name} is on ${replicas.map(nameAndState).join(', ')}`

const count = ({ length }: readonly SpaceInfo[]): string => (length === 1 ? 'one space' : `${length} spaces`)

function finding(
  spaces: readonly SpaceInfo[],
  describe: (space: SpaceInfo) => string,
  base: Omit<Finding, 'evidence'>,
): readonly Finding[] {
  if (spaces.length === 0) return []
  const listed = base.severity === 'error' ? spaces : spaces.slice(0, MAX_EVIDENCE)
  const more = spaces.length > listed.length ? [`and ${spaces.length - listed.length} more`] : []
  return [{ ...base, evidence: [...listed.map(describe), ...more] }]
}

/** Whether enough replicas can store a write: a quorum in a strong space, one in an available space. */
export function canStore({ kind, replicas }: SpaceInfo): boolean {
  const complete = replicas.filter(({ state }) => state !== 'joining')
  // A strong space with a leader has a reachable quorum, so reachability is checked only for available spaces.
  const isReachable = (replica: (typeof replicas)[number]): boolean => kind !== 'available' || replica.isAway !== true
  const writableCount = complete.filter((replica) => replica.isFull !== true && isReachable(replica)).length
  return complete.length === 0 || writableCount >= (kind !== 'available' ? majorityOf(complete.length) : 1)
}

const REASONS: Readonly<Record<string, string>> = {
  away: 'a server has been down for too long',
  drained: 'a server is drained or removed',
  balance: 'rebalancing',
  load: 'a server is overloaded',
  number: 'the replication factor has changed',
  asked: 'requested by an operator',
  full: 'a disk is full',
  apart: 'two replicas were in one zone or on one machine',
}

/** Describes replica moves, as in `S3 to S5: a server has been down for too long`. Empty if there are none. */
export function movesOf({ replicas }: SpaceInfo): string {
  const moving = replicas.filter(({ state }) => state !== undefined)
  const namesOf = (state: string): string =>
    moving.flatMap((replica) => (replica.state === state ? [replica.name] : [])).join(', ')
  const [from, to] = [namesOf('leaving'), namesOf('joining')]
  const reasons = new Set(moving.map(({ reason = '' }) => REASONS[reason] ?? reason))
  if (moving.length === 0) return ''
  const description = from === '' ? `comes to ${to}` : to === '' ? `leaves ${from}` : `${from} to ${to}`
  return `${description}: ${[...reasons].join(', ')}`
}
