/**
 * The log entries that a rescue backup lacks. A server without a quorum applies only what it knows to be committed, so
 * the last acknowledged writes may be in its log and not in its state.
 */
import type { Client } from '../../client/index.ts'
import { groupBy, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { LogTail } from '../../protocol/wire/index.ts'

const POLL_MS = 100
/** How long replicas may apply nothing before they count as stuck. */
const STUCK_MS = 5_000

type Server = { readonly address: string; readonly client: Client }
export type Unapplied = { readonly space: string; readonly entries: number }

/** Undefined if the server is etcd, or the user is root only in one space. */
async function tailsOf({ address, client }: Server): Promise<readonly LogTail[] | undefined> {
  try {
    return await client.maintenance.logTails(address)
  } catch (error) {
    const isUntold = ['unimplemented', 'permission-denied', 'authentication-failed']
    if (error instanceof SkeinError && isUntold.includes(error.code)) return undefined
    throw error
  }
}

async function tailOfDefault({ address, client }: Server): Promise<LogTail> {
  const { raftIndex, raftAppliedIndex: appliedIndex, leader } = await client.status(address)
  return { space: 'default', appliedIndex, lastWriteIndex: raftIndex, isRecovering: false, hasLeader: leader !== 0n }
}

/** Reads the tails until `busyIn` finds none, or those make no progress. */
async function settle(
  { clock }: Pick<World, 'clock'>,
  read: () => Promise<readonly LogTail[]>,
  busyIn: (tails: readonly LogTail[]) => readonly LogTail[],
): Promise<readonly LogTail[]> {
  let progress = { applied: -1, atMs: 0 }
  for (;;) {
    const tails = await read()
    const busy = busyIn(tails)
    const applied = busy.reduce((sum, { appliedIndex }) => sum + appliedIndex, 0)
    if (applied !== progress.applied) progress = { applied, atMs: clock.monotonicMs() }
    if (busy.length === 0 || clock.monotonicMs() - progress.atMs >= STUCK_MS) return tails
    await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
  }
}

/** Waits until a server that has just started has applied what it can. */
export async function awaitRecovery(world: Pick<World, 'clock'>, server: Server): Promise<void> {
  const read = async (): Promise<readonly LogTail[]> => (await tailsOf(server)) ?? []
  await settle(world, read, (tails) => tails.filter(({ isRecovering }) => isRecovering))
}

/** Call it before the backup. A space that still has a leader gets the time to apply what is in its logs now. */
export async function findUnapplied(
  world: Pick<World, 'clock'>,
  survivors: readonly Server[],
  warn: (message: string) => void,
): Promise<readonly Unapplied[]> {
  const unchecked = new Set<string>()
  const readOne = async (server: Server): Promise<readonly LogTail[]> => {
    const tails = await tailsOf(server)
    if (tails === undefined) unchecked.add(server.address)
    return tails ?? [await tailOfDefault(server)]
  }
  const read = async (): Promise<readonly LogTail[]> => (await Promise.all(survivors.map(readOne))).flat()
  const lastWrites = highestOf(await read(), 'lastWriteIndex')
  const isBehind = ({ space, appliedIndex }: LogTail): boolean => appliedIndex < (lastWrites.get(space) ?? 0)
  const settled = await settle(world, read, (tails) => tails.filter((tail) => tail.hasLeader && isBehind(tail)))
  const applied = highestOf(settled, 'appliedIndex')
  for (const address of unchecked) warn(`${address} reports unapplied log entries only for the space default`)
  const all = Array.from(lastWrites, ([space, index]) => ({ space, entries: index - (applied.get(space) ?? 0) }))
  return all.filter(({ entries }) => entries > 0).toSorted((a, b) => (a.space < b.space ? -1 : 1))
}

function highestOf(tails: readonly LogTail[], field: 'appliedIndex' | 'lastWriteIndex'): ReadonlyMap<string, number> {
  const bySpace = groupBy(tails, ({ space }) => space)
  return new Map(Array.from(bySpace, ([space, own]) => [space, Math.max(...own.map((tail) => tail[field]))]))
}
