/**
 * Judges a cluster by what a client of it can ask, as the console in a browser does. `skein doctor` also reads files.
 */
import type { SpaceInfo } from '../../client/index.ts'
import type { Member, StatusResponse } from '../../protocol/etcd/index.ts'
import { addressOfUrl } from '../../platform/world/index.ts'
import { causesOf } from './causes.ts'
import { examineCluster } from './cluster.ts'
import type { Commands } from './commands.ts'
import type { Scrape } from './figures.ts'
import type { Finding } from './findings.ts'
import { ordered, together } from './findings.ts'
import { examineLeaving } from './leaving.ts'
import type { Margin } from './margin.ts'
import { examineObjectGroups, marginOf } from './margin.ts'
import { examineSpaces } from './spaces.ts'
import type { Asked, Standing } from './standing.ts'
import { standingOf } from './standing.ts'
import { unreadMetrics } from './unknown.ts'
import { withWitnesses } from './witnesses.ts'

/** The answer of one member, or the reason why there is none, in a few words. */
export type MemberAnswer = {
  readonly status?: StatusResponse | undefined
  readonly problem?: string | undefined
  /** True if no answer came in time, and nothing else was wrong. */
  readonly isSilent?: boolean | undefined
  readonly latencyMs?: number
  /** The name of a member that is connected with this one, although this one did not answer here. So it runs. */
  readonly seenBy?: string | undefined
}

export type Answers = {
  readonly members: readonly Member[]
  /** The answers by the ids of the members. If a member is missing, it has not answered. */
  readonly answers: ReadonlyMap<bigint, MemberAnswer>
  readonly spaces: readonly SpaceInfo[]
  /**
   * The metrics of members by id, as far as they are known. If a server's metrics show a connection to another one,
   * that other one is not reported as dead. Leave it out as long as nobody has asked for them.
   */
  readonly figures?: ReadonlyMap<bigint, Scrape>
  readonly commands: Commands
}

export type Health = {
  /** Says which member leads, and which ones follow. */
  readonly standing: Standing
  /** Errors first. The list is empty if all is well. */
  readonly findings: readonly Finding[]
  readonly margin: Margin
}

/** `nowMs` is the time since 1970-01-01 UTC. */
export function examineAnswers({ members, answers, spaces, figures, commands }: Answers, nowMs: number): Health {
  const asked = members.map((member): Asked => {
    const { status, problem = 'no answer', isSilent, latencyMs = 0, seenBy } = answers.get(member.id) ?? {}
    return {
      ...aboutMember(member),
      address: addressOfUrl(member.clientUrls[0] ?? member.peerUrls[0] ?? ''),
      status,
      latencyMs,
      isSilent,
      seenBy,
      process: undefined,
      problem: status === undefined ? problem : undefined,
    }
  })
  const scrapes = members.map(({ id }) => figures?.get(id))
  const standing = standingOf(withWitnesses(asked, scrapes))
  const findings = [
    ...examineCluster({ standing, scrapes, strangers: [], commands }, nowMs),
    ...examineSpaces(spaces, commands),
    ...examineObjectGroups({ standing, spaces, scrapes }),
    ...(figures === undefined ? [] : unreadMetrics(standing, scrapes)),
    ...examineLeaving(standing.asked, spaces, commands),
  ]
  return { standing, findings: together(ordered(causesOf(findings))), margin: marginOf({ standing, spaces, scrapes }) }
}

/** Describes one member by its entry in the list of members. */
export function aboutMember({
  id,
  name,
  isLearner,
  joining,
  leaves,
}: Member): Pick<Asked, 'id' | 'name' | 'votes' | 'isNew' | 'leaves'> {
  return {
    id,
    // A member that has not started has no name yet.
    name: name === '' ? id.toString(16) : name,
    votes: !isLearner && joining !== true,
    isNew: name === '',
    leaves: leaves === true,
  }
}
