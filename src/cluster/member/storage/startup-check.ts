/**
 * Refuses a data directory that has lost a part of itself, as when a volume is not mounted. A server that started on it
 * would look healthy, and lack votes and writes that it has acknowledged.
 *
 * A home server notices a lost log or engine when it recovers the home group. A data server has no such group, so the
 * replicas that it hosts take its place. Damage to only some of them is repaired: see `spaces/damaged-replicas.ts`.
 */
import { failure, type Failure, type GroupId } from '../../../platform/base/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { Identity } from '../members/identity.ts'
import type { HostedReplicas } from './hosted-replicas.ts'
import type { Storage } from './storage.ts'

export function checkStoredState(
  directory: string,
  identity: Identity,
  { log, engine }: Pick<Storage, 'log' | 'engine'>,
  hosted: Pick<HostedReplicas, 'list' | 'wasStored' | 'path'>,
): Failure | undefined {
  const recovered = new Map(log.recovered.map((group) => [group.group, group]))
  const lostLog = failure(
    'log-damaged',
    `${directory}/log holds nothing of what this server has acknowledged: its files are missing`,
  )
  if (identity.founded && !recovered.has(HOME_GROUP)) return lostLog
  // Without the list, each replica would be taken for the leftover of a crash, erased, and created again under its id.
  if (identity.hasHostedReplicas === true && !hosted.wasStored)
    return {
      ...failure('identity-damaged', `${hosted.path} is missing, which lists the replicas of this server`),
      hint: 'Put the file back as it was when the server stopped. Otherwise replace the server: skein member replace',
    }

  const groups: GroupId[] = hosted.list.filter(({ isLeaving }) => !isLeaving).map(({ space }) => space)
  if (identity.founded) groups.push(HOME_GROUP)
  const otherFiles = engine.leftovers?.dataFiles() ?? []
  const hasGap = (group: GroupId): boolean => engine.appliedIndex(group) < (recovered.get(group)?.base.index ?? 0)
  // One group suffices: a start would give its replica up, and remove the file that may have it.
  if (otherFiles.length > 0 && [HOME_GROUP, ...groups].some(hasGap))
    return outdatedFile(`${directory}/engine`, otherFiles)
  if (identity.isData !== true || groups.length === 0) return undefined
  if (!groups.some((group) => recovered.has(group))) return lostLog
  const isEngineEmpty = groups.every((group) => engine.appliedIndex(group) === 0)
  const isLogCompacted = groups.some((group) => (recovered.get(group)?.base.index ?? 0) > 0)
  if (!isEngineEmpty || !isLogCompacted) return undefined
  return failure(
    'engine-damaged',
    `${directory}/engine holds nothing of this server's replicas, and the log no longer has everything: the engine has lost data`,
  )
}

function outdatedFile(directory: string, otherFiles: readonly string[]): Failure {
  const message = `the current data file in ${directory} lacks entries that the log no longer has; ${otherFiles.join(' or ')} may have them`
  return {
    ...failure('engine-damaged', message),
    hint: `Copy the data directory, then write that name into ${directory}/current. Otherwise replace the server: skein member replace`,
  }
}
