/** Requests membership changes and records the acknowledged ones, for comparison with the final member list. */
import { type MemberId, memberId, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { ClusterAdmin } from './cluster-admin.ts'
import type { NewcomerChange } from './fault.ts'
import type { FaultEnvironment } from './environment.ts'

export type MembershipRequests = {
  readonly admin: ClusterAdmin
  readonly cluster: Pick<FaultEnvironment['cluster'], 'endpoints'>
  /** Machines on which no server has run yet. */
  readonly free: string[]
  /** Members whose removal the cluster has confirmed. */
  readonly removedIds: Set<bigint>
  /** New peer URLs, by member id, of members whose address was updated before their first start. */
  readonly newUrls: Map<bigint, string>
}

export type HowAdded = { readonly isLearner?: boolean; readonly replaces?: MemberId }
/** A member that was added, and the machine on which its server will start. */
export type Newcomer = { readonly id: bigint; readonly name: string }

export function addressOf(name: string): string {
  return `${name}:2379`
}

function urlOf(name: string): string {
  return `http://${addressOf(name)}`
}

export async function ask<T>(
  { admin, cluster }: MembershipRequests,
  call: (admin: Client) => Promise<T>,
  endpoints: readonly string[] = cluster.endpoints ?? [],
): Promise<T | 'refused' | 'unknown'> {
  const answer = await admin.ask(endpoints, call)
  if (!(answer instanceof SkeinError)) return answer
  return answer.code === 'outcome-unknown' ? 'unknown' : 'refused'
}

/** Adds a member whose server will start later, and returns its id. */
export async function announce(
  orders: MembershipRequests,
  name: string,
  how: HowAdded,
): Promise<bigint | 'refused' | 'unknown'> {
  const answer = await ask(orders, async (admin) => admin.memberAdd({ peerUrls: [urlOf(name)], ...how }))
  // If `memberAdd` had an unknown outcome, a member may hold this address, so reuse the machine only after a rejection.
  if (answer === 'refused') orders.free.unshift(name)
  return typeof answer === 'string' ? answer : (answer.member?.id ?? 'unknown')
}

/**
 * Applies a membership change to a member that has not started yet. Resolves with the resulting member, or undefined if
 * the outcome is unknown.
 */
export async function changeNewcomer(
  orders: MembershipRequests,
  newcomer: Newcomer,
  what: NewcomerChange,
): Promise<Newcomer | undefined> {
  const { free, removedIds, newUrls } = orders
  const { id, name } = newcomer
  if (what === 'promote') {
    await ask(orders, async (admin) => admin.memberPromote(id))
    return newcomer
  }
  if (what === 'remove') {
    const answer = await ask(orders, async (admin) => admin.memberRemove(id))
    if (answer === 'refused') return newcomer
    if (answer === 'unknown') return undefined
    removedIds.add(id)
    const again = await announce(orders, name, {})
    return typeof again === 'string' ? undefined : { id: again, name }
  }
  const other = free.shift()
  if (other === undefined) return newcomer
  if (what === 'replace') {
    const successor = await announce(orders, other, { replaces: memberId(id) })
    // After an unknown outcome the other machine may be the designated replacement, and this one cannot join.
    if (typeof successor === 'string') return successor === 'refused' ? newcomer : undefined
    return { id: successor, name: other }
  }
  const answer = await ask(orders, async (admin) => admin.memberUpdate({ id, peerUrls: [urlOf(other)] }))
  if (answer === 'refused') free.unshift(other)
  // After an unknown outcome the member may have either address.
  else newUrls.delete(id)
  if (typeof answer === 'string') return answer === 'refused' ? newcomer : undefined
  newUrls.set(id, urlOf(other))
  return { id, name: other }
}

/** Reports where the cluster's member list contradicts acknowledged removals and address updates. */
export async function differences(orders: MembershipRequests): Promise<readonly string[]> {
  const { removedIds, newUrls } = orders
  if (removedIds.size + newUrls.size === 0) return []
  const answer = await ask(orders, async (admin) => admin.memberList({ linearizable: true }))
  const problems: string[] = []
  for (const { id, peerUrls } of typeof answer === 'string' ? [] : answer.members) {
    const [name, url] = [id.toString(16), newUrls.get(id)]
    if (removedIds.has(id)) problems.push(`members: ${name} was removed, but is a member again`)
    if (url !== undefined && !peerUrls.includes(url))
      problems.push(`members: ${name} should be at ${url}, but is at ${peerUrls.join()}`)
  }
  return problems
}
