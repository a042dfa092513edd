/**
 * Membership changes that leave the Raft configuration as it is: those of data servers. They are ordinary log entries,
 * so any number may be in flight, and they are validated when applied. Must be deterministic across replicas.
 */
import { equalBytes, failure, LEVELS, type Failure, type MemberId } from '../../../platform/base/index.ts'
import { OBJECT_METADATA_SPACE, type MemberChange, type MemberRecord } from '../../../protocol/wire/index.ts'
import type { Catalogue } from '../spaces/catalogue.ts'
import { checkSlot } from '../spaces/slots.ts'
import { spaceNamed, spacesOn } from '../spaces/space-records.ts'
import { checkPeerUrls, MAX_SERVERS } from './member-rules.ts'
import { allows, isDataServer, isLeaving, stateOf } from './member-states.ts'
import type { Members } from './members.ts'

export type MemberEntryContext = {
  readonly members: Pick<Members, 'records' | 'removed' | 'config'>
  readonly catalogue: Pick<Catalogue, 'spaces' | 'drained'> & {
    readonly scaling: Pick<Catalogue['scaling'], 'current'>
  }
}

type MemberChangeOf<Type extends MemberChange['type']> = Extract<MemberChange, { type: Type }>

const hex = (id: MemberId): string => id.toString(16)
const notFound = (id: MemberId): Failure => failure('member-not-found', `there is no member ${hex(id)}`)

/** The leader appends any other change without a configuration only if an earlier attempt of it was applied. */
const ALREADY_APPLIED = failure('session-stale', 'the membership change was already applied by an earlier attempt')

/** Whether a change, other than a join, needs no configuration entry. */
export function isMemberEntry(change: MemberChange, { records }: Pick<Members, 'records'>): boolean {
  if (change.type === 'advertise' || change.type === 'emptied' || change.type === 'voters') return true
  // The replacement of a data server or a standby is a data server.
  if (change.type === 'add') return change.replaces !== undefined && records.get(change.replaces)?.kind !== undefined
  const concernsOneMember = change.type === 'publish' || change.type === 'update' || change.type === 'remove'
  return concernsOneMember && records.get(change.id)?.kind === 'data'
}

/** Returns why an ordinary entry's change is rejected in the state that the earlier entries have produced. */
export function checkMemberEntry(change: MemberChange, context: MemberEntryContext): Failure | undefined {
  const { members } = context
  if ((members.config.level ?? 0) < LEVELS.dataServers) return ALREADY_APPLIED
  switch (change.type) {
    case 'join':
      return checkJoin(change, context)
    case 'add':
      return checkPendingReplacement(change.replaces, context) ?? checkReplacement(change, context)
    case 'remove':
      return checkRemoval(change.id, context)
    case 'update':
    case 'publish':
    case 'advertise':
      return checkAttributes(change, context)
    case 'emptied':
      if (!members.records.has(change.id)) return notFound(change.id)
      return (members.records.get(change.id)?.reopenings ?? 0) === change.reopenings
        ? undefined
        : failure('config-change-refused', `member ${hex(change.id)} may have received blobs since it was found empty`)
    case 'voters':
      return undefined
    case 'bootstrap':
    case 'unseat':
    case 'promote':
    case 'raise':
    case 'enlist':
    case 'seat':
      return ALREADY_APPLIED
    default:
      return change satisfies never
  }
}

function checkNewId(id: MemberId, { members }: MemberEntryContext): Failure | undefined {
  if (allows('add', stateOf(id, members, members.config))) return undefined
  return failure('member-exists', `cannot add member ${hex(id)}: a current or removed member has that id`)
}

/** A data server affects no quorum, so it may join while voters are down. */
function checkJoin(change: MemberChangeOf<'join'>, context: MemberEntryContext): Failure | undefined {
  const { id, name, peerUrls, replaces } = change
  const { members, catalogue } = context
  const slotRejection = checkSlot(catalogue.scaling.current, name)
  if (slotRejection !== undefined) return slotRejection
  if (replaces !== undefined) return checkReplacement({ id, peerUrls, replaces }, context)
  // The address comes first: that error tells a server that its earlier attempt has succeeded.
  const rejection = checkNewId(id, context) ?? checkPeerUrls(peerUrls, id, members, members.config)
  if (rejection !== undefined) return rejection
  if (members.records.size >= MAX_SERVERS)
    return failure('invalid-request', `cannot add a member: the cluster has ${MAX_SERVERS} servers, which is the limit`)
  for (const [other, record] of members.records) {
    if (name !== '' && record.name === name && !isLeaving(other, members, members.config))
      return failure('invalid-request', `the cluster has a member ${name} already (${hex(other)})`)
  }
  return undefined
}

/** As for voters, a member takes part in one replacement at a time. */
function checkPendingReplacement(replaced: MemberId | undefined, { members }: MemberEntryContext): Failure | undefined {
  for (const [successor, { kind, replaces }] of members.records) {
    if (kind !== 'data' || replaces === undefined || (replaced !== replaces && replaced !== successor)) continue
    const cause = `member ${hex(successor)} is about to take the place of ${hex(replaces)}`
    const advice = `Start it, or undo that: skein member remove ${hex(successor)}`
    return failure('member-exists', `cannot replace the member: ${cause}. ${advice}`)
  }
  return undefined
}

function checkReplacement(
  { id, peerUrls, replaces }: Pick<MemberChangeOf<'add'>, 'id' | 'peerUrls' | 'replaces'>,
  context: MemberEntryContext,
): Failure | undefined {
  const { members } = context
  if (replaces === undefined) return ALREADY_APPLIED
  if (!members.records.has(replaces)) return notFound(replaces)
  const state = stateOf(replaces, members, members.config)
  if (state === 'replaced-data' || state === 'replaced-standby')
    return failure(
      'member-exists',
      `${hex(replaces)} has been replaced already, and leaves once its replicas have moved`,
    )
  if (state !== 'data' && state !== 'standby')
    return failure('config-change-refused', `member ${hex(replaces)} has just become a voter: repeat the request`)
  return checkNewId(id, context) ?? checkPeerUrls(peerUrls, replaces, members, members.config)
}

/** From the feature level `dataServers` on, only the note in its record shows that a member holds no blobs. */
export function mayHoldBlobs(record: MemberRecord | undefined, spaces: Catalogue['spaces']): boolean {
  return record !== undefined && record.isEmptied !== true && spaceNamed(spaces, OBJECT_METADATA_SPACE) !== undefined
}

/** A server leaves only if it is closed to new replicas and has none, whatever the proposer believed. */
function checkRemoval(id: MemberId, { members, catalogue }: MemberEntryContext): Failure | undefined {
  const record = members.records.get(id)
  if (record === undefined) return notFound(id)
  const refuse = (why: string): Failure => failure('config-change-refused', `member ${hex(id)} ${why}`)
  const state = stateOf(id, members, members.config)
  if (!isDataServer(state)) return refuse('has just become a home server: repeat the request')
  if (state === 'data' && !catalogue.drained.has(id)) return refuse('is no longer drained: repeat the request')
  if (mayHoldBlobs(record, catalogue.spaces)) return refuse('may hold objects, which have to move first')
  return spacesOn(catalogue.spaces, id).length > 0 ? refuse('has replicas, which have to move first') : undefined
}

function checkAttributes(
  change: MemberChangeOf<'update' | 'publish' | 'advertise'>,
  { members }: MemberEntryContext,
): Failure | undefined {
  const { id, peerUrls } = change
  const record = members.records.get(id)
  if (record === undefined) return notFound(id)
  if (change.type !== 'update' && record.instance !== undefined && !equalBytes(record.instance, change.instance))
    return failure('wrong-instance', `member ${hex(id)} has another instance id than before`)
  // A relayed proposal may arrive after the server has restarted with other addresses or another version.
  if (change.type !== 'update' && (change.type === 'publish' ? 0n : change.incarnation) < (record.incarnation ?? 0n))
    return failure(
      'config-change-refused',
      `member ${hex(id)} has restarted since it proposed these addresses, so they are outdated`,
    )
  // A replacement may have been given the address of the member that it replaces.
  const isInherited = (url: string): boolean => record.replaces !== undefined && record.peerUrls.includes(url)
  return checkPeerUrls(
    peerUrls.filter((url) => !isInherited(url)),
    id,
    members,
    members.config,
  )
}
