/**
 * Decides which servers have lost their disks. The evidence is the direction of a rejection: a peer has pinned another
 * instance id for the server. Being outnumbered is no evidence, because servers on empty disks accept each other.
 */
import { majorityOf, type ClusterState } from './cluster-state.ts'
import type { Finding } from './findings.ts'
import { formatList } from './format.ts'

const QUORUM_LOST = 'see "Quorum lost" in docs/operations/troubleshooting.md'

/** Merges all `lost-disk` rejections into one finding. `standing` is undefined if only logs were read. */
export function lostDiskFinding(rejections: readonly Finding[], cluster: ClusterState | undefined): Finding {
  const involved = sorted(rejections.flatMap(({ server, peer }) => [server, peer]))
  const directed = rejections.filter(({ changed, peer }) => changed !== undefined && peer !== undefined)
  const lost = sorted(directed.map(({ changed }) => changed))
  const witnesses = sorted(directed.map(({ changed, server, peer }) => (changed === server ? peer : server)))
  const evidence = [
    ...new Set(rejections.flatMap((rejection) => rejection.evidence.map((line) => `${rejection.server}: ${line}`))),
  ]
  const common = { code: 'lost-disk', severity: 'error', evidence } as const
  // A witness that is itself rejected may have pinned the id of an empty directory, and now reject the real one.
  if (lost.length === 0 || witnesses.some((name) => lost.includes(name))) {
    const subject = involved.length > 1 ? formatList(involved) : `${involved[0]} and a server that connects to it`
    return {
      ...common,
      server: rejections[0]?.server as string,
      what: `${subject} refuse each other: not all of them run on their original data directories, and it is not known which do.`,
      fix: `Replace no server and delete no directory yet. Find out which servers have the data: skein get KEY --serializable --endpoints HOST:PORT, for each alone. Start the others on their original directories. If those are gone, ${QUORUM_LOST}.`,
    }
  }
  const isSingle = lost.length === 1
  const disks = isSingle ? 'has lost its disk, and with it what it' : 'have lost their disks, and with them what they'
  const original = isSingle
    ? 'start it on its original data directory'
    : 'start them on their original data directories'
  return {
    ...common,
    server: lost[0] as string,
    what: `${formatList(lost)} ${disks} had acknowledged to ${formatList(witnesses)}.`,
    fix: `Stop ${formatList(lost)}, and ${original}: a volume may not be mounted. If the data is gone, ${recovery(lost, witnesses, cluster)}.`,
  }
}

/** A replacement is a write, so it needs a quorum of the voters that kept their disks. */
function recovery(lost: readonly string[], witnesses: readonly string[], cluster: ClusterState | undefined): string {
  const replace = `skein member replace ${lost.length === 1 ? lost[0] : 'OLD'} NEW HOST:PORT`
  if (cluster === undefined) return `and the other voters are a quorum: ${replace}. Otherwise ${QUORUM_LOST}`
  const addressOf = (name: string | undefined): string =>
    cluster.probes.find((server) => server.name === name)?.address ?? 'HOST:PORT'
  const voters = cluster.probes.filter(({ votes }) => votes !== false)
  const intact = voters.filter(({ name }) => !lost.includes(name))
  const witness = intact.find(({ name }) => witnesses.includes(name))?.name ?? witnesses[0]
  if (intact.length >= majorityOf(voters.length))
    return `use a new member: ${replace} --endpoints ${addressOf(witness)}`
  return `keep the directory of ${witness}, save its data with skein backup create DIR --serializable --endpoints ${addressOf(witness)}, and restore a new cluster: ${QUORUM_LOST}`
}

function sorted(names: readonly (string | undefined)[]): readonly string[] {
  return [...new Set(names.flatMap((name) => name ?? []))].sort()
}
