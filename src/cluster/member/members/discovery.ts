/**
 * Finds out who answers at the addresses in `cluster` and `join`: a member that has moved, or another cluster. This file
 * chooses the addresses and takes the responses; `server/discovery.ts` makes the calls.
 */
import { failure, memberId, type Failure, type MemberId } from '../../../platform/base/index.ts'
import type { Address } from '../../../platform/world/index.ts'
import type { PeerFrame } from '../../../protocol/wire/index.ts'
import type { MemberState } from '../member.ts'
import type { DiscoveredServer, Discovery } from './identity-checks.ts'
import { memberIdOf, type InitialMember } from './identity.ts'
import { isBlank, isUnconfirmedFounder } from './lost-disk.ts'
import { stopDisconnected } from './removal.ts'

/** The entry that lists the founders. The first leader appends the next. */
const BOOTSTRAP_INDEX = 1
const ASKING = 'asking the listed servers for their cluster'

export class PeerDiscovery implements Discovery {
  readonly #member: () => MemberState
  /** Why this server is not ready, by the address whose last response says so. */
  readonly #problems = new Map<Address, string>()
  readonly #reported = new Set<Address>()
  /** A pinned instance id is not enough: this server also pins that of a peer that goes on to reject it. */
  readonly #connected = new Set<MemberId>()
  #hasAsked = false
  /** A round before the log's replay does not know that this server is alone, and asks no one. */
  #hasAskedAsMember = false
  /** Whether a connected member has shown that this cluster has had a leader. */
  #isFoundedByOthers = false

  constructor(member: () => MemberState) {
    this.#member = member
  }

  addresses(): readonly Address[] {
    const member = this.#member()
    const { directory, links, settings, options } = member
    if (member.isLeaving || member.isClosed) return []
    const isUp = (id: MemberId): boolean => links.isUp(id, 'control')
    const isUnconfirmed = isUnconfirmedFounder(member)
    const isCutOff = directory.peers.some(
      (id) => !isUp(id) && directory.roleOf(id) !== 'data' && !directory.isOptional(id),
    )
    if (!isUnconfirmed && !isCutOff && !mayBeSecondCluster(member) && this.notJoined().length === 0) return []
    const founders = isUnconfirmed ? foundersOf(member) : missingFounders(member)
    const named = [...founders, ...(options.cluster ?? [])].filter(({ name }) => name !== settings.name)
    const listed = new Set([...named.map(({ address }) => address), ...settings.join])
    listed.delete(settings.address)
    if (!isUnconfirmed) for (const id of directory.peers.filter(isUp)) listed.delete(directory.lastAddressOf(id) ?? '')
    return [...listed]
  }

  onResponse(address: Address, server: DiscoveredServer | undefined): void {
    const { identity, isLeaving, isClosed } = this.#member()
    this.#problems.delete(address)
    if (server === undefined || isLeaving || isClosed) return
    if (server.clusterId !== identity.current.cluster) this.#onOtherCluster(address, server)
    else if (server.hasSameKey) this.#onMember(address, memberId(server.memberId))
  }

  onAsked(addresses: readonly Address[]): void {
    this.#hasAsked = true
    this.#hasAskedAsMember ||= this.#member().directory.own !== undefined
    for (const address of this.#problems.keys()) if (!addresses.includes(address)) this.#problems.delete(address)
  }

  onConnected(peer: MemberId): void {
    if (isBlankFounder(this.#member())) this.#connected.add(peer)
  }

  admits(frame: PeerFrame): boolean {
    if (this.mayVote()) return true
    // The sender accepts this server, so this is no empty disk in the place of a former member.
    this.#isFoundedByOthers =
      frame.type === 'raft' &&
      frame.messages.some(
        ({ message }) =>
          message.type === 'append' ||
          message.type === 'heartbeat' ||
          (message.type === 'vote' && message.lastIndex > BOOTSTRAP_INDEX),
      )
    return this.#isFoundedByOthers
  }

  mayVote(): boolean {
    return this.#awaitedFounders().length === 0
  }

  problem(): string | undefined {
    const member = this.#member()
    const awaited = this.#awaitedFounders().map(({ name, address }) => `${name} at ${address}`)
    if (awaited.length > 0)
      return `a new cluster begins once all its founders have started: start ${awaited.join(', ')}`
    if (!this.#hasAsked && (mayBeSecondCluster(member) || isUnconfirmedFounder(member))) return ASKING
    if (!this.#hasAskedAsMember && isAlone(member) && this.addresses().length > 0) return ASKING
    const [first] = this.#problems.values()
    return first
  }

  notJoined(): readonly string[] {
    const { options, identity, directory } = this.#member()
    const { joined, cluster } = identity.current
    if (joined || directory.own === undefined) return []
    const added = (options.cluster ?? []).filter(({ name }) => !directory.knows(memberIdOf(cluster, name)))
    if (added.length === 0) return []
    const known = new Set(directory.names.values())
    return added.map(({ name }) => name).filter((name) => !known.has(name))
  }

  /** Any founder that this one has not met may have an older store, so a majority of empty servers proves nothing. */
  #awaitedFounders(): readonly InitialMember[] {
    const member = this.#member()
    if (this.#isFoundedByOthers || !isBlankFounder(member)) return []
    if (this.#hasAsked && member.options.foundsByMajority === true) return []
    const hasHadLeader = (member.homeReplica()?.status().lastIndex ?? 0) > BOOTSTRAP_INDEX
    return hasHadLeader ? [] : foundersOf(member).filter(({ id }) => !this.#connected.has(id))
  }

  #onMember(address: Address, id: MemberId): void {
    const member = this.#member()
    const { directory, links } = member
    if (id === member.self || links.isUp(id, 'control')) return
    // A directory from before the cluster grew is a quorum by itself. The handshake with that member will refuse it.
    if (isAlone(member) && !directory.knows(id)) {
      this.#problems.set(address, `${address} is a member that this directory does not know, which may be outdated`)
      directory.admitGuest(id)
    }
    directory.learnAddresses([{ server: id, address }])
  }

  #onOtherCluster(address: Address, { clusterId, appliedIndex }: DiscoveredServer): void {
    const member = this.#member()
    const { world, identity } = member
    const status = member.homeReplica()?.status()
    // An entry that is not applied yet may be an acknowledged write.
    const isEmptyFounder =
      isBlankFounder(member) && (status?.lastIndex ?? 0) <= Math.max(BOOTSTRAP_INDEX, status?.appliedIndex ?? 0)
    // One founder with a wrong list or token must not stop the others.
    const hasElected = appliedIndex > BOOTSTRAP_INDEX
    const found = `${address} belongs to another cluster (${clusterId.toString(16)}, not ${identity.current.cluster.toString(16)})`
    if (isEmptyFounder && hasElected) {
      const reason = secondClusterFailure(identity.current.name, address, found)
      return stopDisconnected(member, reason, (saved) => identity.change({ isAbandoned: true }, saved))
    }
    // Platforms reuse addresses, so a stranger must not take a cluster out of service.
    const message = `${found}, but is listed as a peer of this server. Give all founders one list and token. To add it later, start it on an empty directory with join`
    if (this.#reported.has(address)) return
    this.#reported.add(address)
    world.diagnostics.log('warn', 'other-cluster', { message })
    member.onEvent({ type: 'warning', message })
  }
}

function secondClusterFailure(name: string, address: Address, found: string): Failure {
  const message = `${name} stops, because it would found a second, empty cluster: ${found}. A cluster list only founds a cluster, and further servers need join`
  return {
    ...failure('wrong-cluster', message, { join: address }),
    hint: `To add it to that cluster, start it with --join ${address} in place of --cluster. To found a new one, stop that server or take it off the list.`,
  }
}

const isBlankFounder = (member: MemberState): boolean => !member.identity.current.joined && isBlank(member)

const isAlone = ({ directory }: MemberState): boolean =>
  directory.own !== undefined && directory.homeServers().length === 0 && !directory.hasDataServers()

const mayBeSecondCluster = (member: MemberState): boolean => isAlone(member) || missingFounders(member).length > 0

/** The other founders, at their configured addresses. */
function foundersOf({ identity, options, self }: MemberState): readonly InitialMember[] {
  const { joined, bootstrap } = identity.current
  const configured = new Map(options.cluster?.map(({ name, address }) => [name, address]))
  const others = joined ? [] : bootstrap.filter(({ id }) => id !== self)
  return others.map(({ id, name, address }) => ({ id, name, address: configured.get(name) ?? address }))
}

/** The founders that have neither connected nor published an instance id, either of which pins it. */
function missingFounders(member: MemberState): readonly InitialMember[] {
  const { identity, directory } = member
  return foundersOf(member).filter(({ id }) => !identity.current.peers.has(id) && !directory.isRemoved(id))
}
