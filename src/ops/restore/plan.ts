/**
 * The restore planner for one space: a pure function from the backup, the request and what the cluster has
 * (`destination.ts`) to one path, or to the reason for refusing. `space.ts` carries the plan out.
 *
 * | backup    | path                                 | otherwise, with the reason |
 * | --------- | ------------------------------------ | -------------------------- |
 * | strong    | `revisions`, through the space's log | `values`                   |
 * | available | `merge`, as CRDT changes             | `values`                   |
 * | sharded   | `values`, with put-if-absent         |                            |
 */
import type { SpaceInfo } from '../../client/index.ts'
import { describeLevel, failure, LEVELS, type Failure, type FailureCode } from '../../platform/base/index.ts'
import { isSpaceName } from '../../protocol/wire/index.ts'
import type { CommandLine } from './settings.ts'

export type SpaceKind = SpaceInfo['kind']

export type SpaceRequest = {
  readonly name: string
  readonly kind: SpaceKind
  /** The SHA-256 of the backup, in hex. */
  readonly digest: string
  /** Whether the backup has authentication enabled. */
  readonly hasAuth: boolean
  /** A queue of the backup that has limits or defaults. */
  readonly limitedQueue?: string | undefined
  /** A queue of the backup that has a wide priority, a job at the front, or `keepDead`. */
  readonly orderedQueue?: string | undefined
  /** A queue of the backup that has packed jobs with options. */
  readonly packedQueue?: string | undefined
  readonly bumpRevision: number
  /** With several spaces, `bumpRevision` applies to the strong ones and is no error for the others. */
  readonly isOneOfSeveral: boolean
  readonly commandLine: CommandLine
}

export type ClusterLevel = {
  /** Whether the cluster has the feature level `restores`. */
  readonly keepsRevisions: boolean
  /** The highest feature level that all servers support. Undefined if they do not report it. */
  readonly supported: number | undefined
  /** Whether the cluster is below the feature level `flowControl`. Found out only for a backup that needs it. */
  readonly lacksFlowControl?: boolean
  /** The same for `jobOrder`. */
  readonly lacksJobOrder?: boolean
  /** The same for `jobPacking`. */
  readonly lacksJobPacking?: boolean
}

/** The state of a space that accepts clients. */
export type OpenSpace = {
  /** The digest of the backup whose restore by value has begun. */
  readonly marker: string | undefined
  /** What is in the space, such as `7 keys`. Undefined if it is empty. */
  readonly content: string | undefined
  /** Whether this backup has been restored into the space completely. Undefined if that is not known. */
  readonly wasRestored: boolean | undefined
}

/** What the cluster has under the name of the space. */
export type Destination =
  | { readonly type: 'missing'; readonly level: ClusterLevel; readonly denial: Failure | undefined }
  | { readonly type: 'other-kind'; readonly kind: SpaceKind }
  /** A strong space with authentication of its own, which rejects this client. */
  | { readonly type: 'locked'; readonly isRestoring: boolean }
  /** A strong space that rejects clients until a backup has been restored into it. */
  | { readonly type: 'closed'; readonly backup: 'none' | 'same' | 'other'; readonly level?: ClusterLevel }
  | (OpenSpace & {
      readonly type: 'strong'
      readonly level: ClusterLevel
      readonly isRoot: boolean
      readonly hasAuth: boolean
      /** `restored`: the space has the revisions of a backup without keys, and nothing else. */
      readonly history: 'unused' | 'restored' | 'used'
    })
  | (OpenSpace & { readonly type: 'wide' })
  | (OpenSpace & {
      readonly type: 'available'
      readonly isLinked: boolean
      /** Which replicas have not answered, if any. */
      readonly silence: string | undefined
      /** Undefined if the space cannot be merged with this backup. */
      readonly merge: { readonly isBegun: boolean; readonly round: number; readonly generation: bigint } | undefined
    })

/** Why a space cannot take the better path, and the remedy. */
export type Obstacle = { readonly why: string; readonly hint: string }

type Start = { readonly creates: boolean; readonly resumes: boolean }

export type SpacePlan =
  | (Start & { readonly type: 'revisions' })
  | (Start & {
      readonly type: 'merge'
      readonly round: number
      readonly generation: bigint
      readonly silence: string | undefined
    })
  | (Start & { readonly type: 'values'; readonly obstacle: Obstacle | undefined })
  /** The space has data. A restore of several spaces keeps it and continues. */
  | { readonly type: 'in-use'; readonly reason: Failure; readonly wasRestored: boolean | undefined }
  | { readonly type: 'refused'; readonly reason: Failure }

export function planSpace(request: SpaceRequest, destination: Destination): SpacePlan {
  const plan = planPath(request, destination)
  if (plan.type === 'refused' || plan.type === 'in-use') return plan
  const unenforced = 'level' in destination ? refusalOfLimits(request, destination.level) : undefined
  return unenforced === undefined ? plan : { type: 'refused', reason: unenforced }
}

/** Below their feature level, servers hand out a queue's jobs without its limits, and out of order. */
export function refusalOfLimits(
  {
    name,
    limitedQueue,
    orderedQueue,
    packedQueue,
    commandLine,
  }: Pick<SpaceRequest, 'name' | 'limitedQueue' | 'orderedQueue' | 'packedQueue' | 'commandLine'>,
  level: ClusterLevel | undefined,
): Failure | undefined {
  if (packedQueue !== undefined && level?.lacksJobPacking === true)
    return refusal(
      'unimplemented',
      `the queue ${JSON.stringify(packedQueue)} of ${name} has segments of jobs with retry options, which this cluster would drop`,
      `Upgrade all servers to 0.8.0 or newer, and finish that: ${commandLine('upgrade finish')}`,
    )
  if (orderedQueue !== undefined && level?.lacksJobOrder === true)
    return refusal(
      'unimplemented',
      `the queue ${JSON.stringify(orderedQueue)} of ${name} has a priority beyond ±9, a job at the front or keepDead, which this cluster cannot enforce yet`,
      `Upgrade all servers to 0.7.0 or newer, and finish that: ${commandLine('upgrade finish')}`,
    )
  if (limitedQueue === undefined || level?.lacksFlowControl !== true) return undefined
  return refusal(
    'unimplemented',
    `the queue ${JSON.stringify(limitedQueue)} of ${name} has limits or defaults, which this cluster cannot enforce yet`,
    `Upgrade all servers to 0.6.0 or newer, and finish that: ${commandLine('upgrade finish')}`,
  )
}

function planPath(request: SpaceRequest, destination: Destination): SpacePlan {
  const { name, kind, bumpRevision, isOneOfSeveral } = request
  if (!isOneOfSeveral && bumpRevision > 0 && kind !== 'strong')
    return refused('usage', `--bump-revision is for strong spaces, and this backup is of a space that is ${kind}`)
  switch (destination.type) {
    case 'missing':
      return destination.denial === undefined
        ? planNew(request, destination.level)
        : { type: 'refused', reason: destination.denial }
    case 'other-kind':
      return refused(
        'space-kind',
        `the space ${name} is ${KIND_NAMES[destination.kind]}, and this backup is of a space that is ${KIND_NAMES[kind]}`,
        'Choose another name.',
      )
    case 'locked':
      if (destination.isRestoring)
        return refused(
          'permission-denied',
          `the restore of the space ${name} is unfinished, and has enabled its authentication`,
          `Repeat it with --user root and the password that root has in the backup, or ${deleteHint(request)}`,
        )
      return inUse(request, 'already has authentication enabled', undefined)
    case 'closed':
      return destination.backup === 'other'
        ? otherBackup(request)
        : { type: 'revisions', creates: false, resumes: destination.backup === 'same' }
    case 'strong':
      return planStrong(request, destination)
    case 'wide':
      return planValues(request, destination, undefined)
    case 'available':
      return planAvailable(request, destination)
    default:
      return destination satisfies never
  }
}

export const KIND_NAMES: Readonly<Record<SpaceKind, string>> = {
  strong: 'strong',
  available: 'available',
  wide: 'sharded',
}

const LEVEL_OF_KIND: Readonly<Record<SpaceKind, number>> = {
  strong: LEVELS.spaces,
  available: LEVELS.available,
  wide: LEVELS.sharding,
}

function planNew(request: SpaceRequest, { keepsRevisions, supported }: ClusterLevel): SpacePlan {
  const { name, kind, commandLine } = request
  if (!isSpaceName(name))
    return refused(
      'invalid-request',
      `${JSON.stringify(name)} is no name for a space`,
      'A name has up to 63 lower-case letters, digits and hyphens, and neither begins nor ends with a hyphen.',
    )
  const needed = LEVEL_OF_KIND[kind]
  if (supported !== undefined && supported < needed)
    return refused(
      'unimplemented',
      `not every server of this cluster knows ${describeLevel(needed)} yet, which the space ${name} needs`,
      `Upgrade the older servers. This shows their versions: ${commandLine('status')}`,
    )
  const start = { creates: true, resumes: false }
  if (kind === 'wide') return { ...start, type: 'values', obstacle: undefined }
  if (kind === 'available') {
    // The call that merges came with the same release as the feature level `restores`.
    const canMerge = keepsRevisions || (supported ?? 0) >= LEVELS.restores
    return canMerge
      ? { ...start, type: 'merge', round: 0, generation: 0n, silence: undefined }
      : { ...start, type: 'values', obstacle: CANNOT_MERGE }
  }
  if (keepsRevisions) return { ...start, type: 'revisions' }
  const obstacle = unfinishedUpgrade(request)
  return refusalOfBump(request, obstacle) ?? { ...start, type: 'values', obstacle }
}

type Of<Type extends Destination['type']> = Extract<Destination, { readonly type: Type }>

function planStrong(request: SpaceRequest, space: Of<'strong'>): SpacePlan {
  const { name, commandLine } = request
  const obstacle = obstacleToRevisions(request, space)
  if (obstacle === undefined) return { type: 'revisions', creates: false, resumes: false }
  const plan = planValues(request, space, obstacle)
  if (plan.type === 'values') return refusalOfBump(request, obstacle) ?? plan
  // Before 0.7.0 a restore by value enabled authentication last, so an interrupted one may have left the space open.
  if (plan.type === 'in-use' && request.hasAuth && !space.hasAuth)
    return refused(
      'already-exists',
      `the space ${name} is in use without authentication, although the backup has it enabled`,
      `Any client can use it now. Enable authentication: ${commandLine(`auth enable --space ${name}`)}`,
    )
  return plan
}

function obstacleToRevisions(request: SpaceRequest, space: Of<'strong'>): Obstacle | undefined {
  const hint = 'To keep the revisions, restore into a space that does not exist yet.'
  if (request.name === 'default')
    return {
      why: 'the cluster is running',
      hint: 'To keep the revisions, create a new cluster with --up-data or --data.',
    }
  if (!space.level.keepsRevisions) return unfinishedUpgrade(request)
  if (!space.isRoot) return { why: 'only its user root may do that', hint }
  if (space.history === 'used') return { why: 'the space has been used before', hint }
  return undefined
}

const unfinishedUpgrade = ({ commandLine }: SpaceRequest): Obstacle => ({
  why: 'the upgrade of the cluster to 0.5.0 is not finished',
  hint: `To keep the revisions, upgrade all servers and finish that before the restore: ${commandLine('upgrade finish')}`,
})

function refusalOfBump({ name, bumpRevision }: SpaceRequest, { why: reason, hint }: Obstacle): SpacePlan | undefined {
  if (bumpRevision === 0) return undefined
  return refused('usage', `--bump-revision cannot set the revision of ${name}, because ${reason}. ${hint}`)
}

const CANNOT_MERGE: Obstacle = {
  why: 'a server is older than 0.5.0 or an older command has begun the restore',
  hint: 'A value that a client writes first is not restored.',
}

function planAvailable(request: SpaceRequest, space: Of<'available'>): SpacePlan {
  const { merge, content, silence, wasRestored } = space
  // Restored values get new dots, so the other sites would count them again and resurrect what they have deleted.
  if (space.isLinked)
    return inUse(request, 'is linked with other sites, which would count restored values twice', wasRestored)
  if (merge === undefined) return planValues(request, space, CANNOT_MERGE)
  const { isBegun, round, generation } = merge
  const plan = { type: 'merge', creates: false, resumes: isBegun, round, generation } as const
  if (isBegun) return { ...plan, silence: undefined }
  if (content === undefined) return { ...plan, silence }
  if (silence === undefined) return inUse(request, `has ${content} already`, wasRestored)
  // A replica that is down may have the beginning of a restore, so the space must not be declared in use without it.
  return refused(
    'stale',
    `the space ${request.name} has ${content} already, and not all replicas say whether its restore has begun: ${silence}`,
    'Repeat the restore when they answer, or choose another name.',
  )
}

function planValues(request: SpaceRequest, space: OpenSpace, obstacle: Obstacle | undefined): SpacePlan {
  const { marker, content, wasRestored } = space
  if (marker === request.digest) return { type: 'values', creates: false, resumes: true, obstacle }
  if (marker !== undefined) return otherBackup(request)
  if (content !== undefined) return inUse(request, `has ${content} already`, wasRestored)
  return { type: 'values', creates: false, resumes: false, obstacle }
}

export const refusal = (code: FailureCode, message: string, hint?: string): Failure => ({
  ...failure(code, message),
  ...(hint !== undefined && { hint }),
})

const refused = (code: FailureCode, message: string, hint?: string): SpacePlan => ({
  type: 'refused',
  reason: refusal(code, message, hint),
})

const deleteHint = ({ name, commandLine }: SpaceRequest): string =>
  `delete the space first: ${commandLine(`space delete ${name}`)}`

function inUse(request: SpaceRequest, what: string, wasRestored: boolean | undefined): SpacePlan {
  const hint = `Choose another name, or ${deleteHint(request)}`
  return { type: 'in-use', reason: refusal('already-exists', `the space ${request.name} ${what}`, hint), wasRestored }
}

const otherBackup = (request: SpaceRequest): SpacePlan =>
  refused(
    'already-exists',
    `the space ${request.name} is partly restored from another backup`,
    `Repeat the restore from the backup with which it began, for example with --at SNAPSHOT, and with --pause-queues only if it had that. Or ${deleteHint(request)}`,
  )
