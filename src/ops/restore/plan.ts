/**
 * The restore planner for one space: a pure function from the backup, the request and what the cluster has
 * (`destination.ts`) to one path, or to the reason for refusing. `space.ts` carries the plan out.
 *
 * | backup    | path                                 | otherwise, with the reason |
 * | --------- | ------------------------------------ | -------------------------- |
 * | strong    | `revisions`, through the space's log | `values`                   |
 * | available | `merge`, as CRDT changes             |                            |
 * | sharded   | `values`, with put-if-absent         |                            |
 */
import type { SpaceInfo } from '../../client/index.ts'
import { failure, type Failure, type FailureCode } from '../../platform/base/index.ts'
import { isSpaceName } from '../../protocol/wire/index.ts'
import { WITHOUT_SKIP } from './revision-skip.ts'
import type { CommandLine } from './settings.ts'

export type SpaceKind = SpaceInfo['kind']

export type SpaceRequest = {
  readonly name: string
  readonly kind: SpaceKind
  /** The SHA-256 of the backup, in hex. */
  readonly digest: string
  /** Whether the backup has authentication enabled. */
  readonly hasAuth: boolean
  readonly skipsRevisions: boolean
  readonly commandLine: CommandLine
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
  | { readonly type: 'missing'; readonly denial: Failure | undefined }
  /** The cluster has no users, and those of `default` protected the saved space. */
  | { readonly type: 'unprotected' }
  | { readonly type: 'other-kind'; readonly kind: SpaceKind }
  /** A strong space with authentication of its own, which rejects this client. */
  | { readonly type: 'locked'; readonly isRestoring: boolean }
  /** A strong space that rejects clients until a backup has been restored into it. */
  | { readonly type: 'closed'; readonly backup: 'none' | 'same' | 'other' }
  | (OpenSpace & {
      readonly type: 'strong'
      readonly isRoot: boolean
      readonly hasAuth: boolean
      /** `restored`: the space has the revisions of a backup without keys, and nothing else. */
      readonly history: 'unused' | 'restored' | 'used'
    })
  | (OpenSpace & { readonly type: 'sharded' })
  | (OpenSpace & {
      readonly type: 'available'
      readonly isLinked: boolean
      /** Which replicas have not answered, if any. */
      readonly silence: string | undefined
      /** Undefined if another restore has begun. */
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
  const { name, kind } = request
  switch (destination.type) {
    case 'missing':
      return destination.denial === undefined ? planNew(request) : { type: 'refused', reason: destination.denial }
    case 'unprotected':
      return refused(
        'invalid-request',
        `${name} was protected by the users of default, but this cluster has no authentication`,
        'Enable it first, restore the whole cluster, or add --allow-public.',
      )
    case 'other-kind':
      return refused(
        'space-kind',
        `the space ${name} is ${destination.kind}, and this backup is of a space that is ${kind}`,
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
    case 'sharded':
      return planValues(request, destination, undefined)
    case 'available':
      return planAvailable(request, destination)
    default:
      return destination satisfies never
  }
}

function planNew({ name, kind }: SpaceRequest): SpacePlan {
  if (!isSpaceName(name))
    return refused(
      'invalid-request',
      `${JSON.stringify(name)} is no name for a space`,
      'A name has up to 63 lower-case letters, digits and hyphens, and neither begins nor ends with a hyphen.',
    )
  const start = { creates: true, resumes: false }
  if (kind === 'sharded') return { ...start, type: 'values', obstacle: undefined }
  if (kind === 'available') return { ...start, type: 'merge', round: 0, generation: 0n, silence: undefined }
  return { ...start, type: 'revisions' }
}

type Of<Type extends Destination['type']> = Extract<Destination, { readonly type: Type }>

function planStrong(request: SpaceRequest, space: Of<'strong'>): SpacePlan {
  const { name, commandLine } = request
  const obstacle = obstacleToRevisions(request, space)
  if (obstacle === undefined) return { type: 'revisions', creates: false, resumes: false }
  const plan = planValues(request, space, obstacle)
  if (plan.type === 'values' && request.skipsRevisions && !space.isRoot)
    return refused(
      'permission-denied',
      `only the user root may skip the revisions of ${name}`,
      `Repeat it with --user root, or ${WITHOUT_SKIP}`,
    )
  // Keeping such a space in silence would leave data open that the backup protects.
  if (plan.type === 'in-use' && request.hasAuth && !space.hasAuth)
    return refused(
      'already-exists',
      `the space ${name} is in use without authentication, although the backup has it enabled`,
      `Any client can use it now. Enable authentication: ${commandLine(`auth enable --space ${name}`)}`,
    )
  return plan
}

function obstacleToRevisions(request: SpaceRequest, space: Of<'strong'>): Obstacle | undefined {
  const hint = 'To avoid that, restore into a space that does not exist yet.'
  if (request.name === 'default')
    return {
      why: 'the cluster is running',
      hint: 'To avoid that, create a new cluster with --up-data or --data.',
    }
  if (!space.isRoot) return { why: 'only its user root may do that', hint }
  if (space.history === 'used') return { why: 'the space has been used before', hint }
  return undefined
}

function planAvailable(request: SpaceRequest, space: Of<'available'>): SpacePlan {
  const { merge, content, silence, wasRestored } = space
  // Restored values get new dots, so the other sites would count them again and resurrect what they have deleted.
  if (space.isLinked)
    return inUse(request, 'is linked with other sites, which would count restored values twice', wasRestored)
  if (merge === undefined) return otherBackup(request)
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
    `Repeat the restore from the backup with which it began, for example with --at SNAPSHOT, and with --no-pause-queues only if it had that. Or ${deleteHint(request)}`,
  )
