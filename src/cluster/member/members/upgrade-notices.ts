/** What members tell each other about their part in an upgrade. A notice holds until the next one, or the next handshake. */
import { LEVELS, type MemberId } from '../../../platform/base/index.ts'
import type { UpgradeNotice } from '../../../protocol/wire/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import type { ServerTransport } from '../groups/transport.ts'
import type { Directory } from './directory.ts'
import type { Levels } from './feature-levels.ts'
import type { IdentityStore } from './identity-store.ts'

type NoticesContext = {
  readonly transport: Pick<ServerTransport, 'send'>
  readonly directory: Pick<Directory, 'peers' | 'perMember'>
  readonly levels: Pick<Levels, 'ofGroup'>
  readonly identity: Pick<IdentityStore, 'current'>
}

const NO_NOTICE: UpgradeNotice = {
  handsOverUnlisted: false,
  mayFinish: false,
  mayFinishEarly: false,
  anonymousCallers: [],
}

export class UpgradeNotices {
  readonly #context: NoticesContext
  readonly #received: Map<MemberId, UpgradeNotice>
  #own: UpgradeNotice

  constructor(context: NoticesContext) {
    this.#context = context
    this.#received = context.directory.perMember(new Map())
    this.#own = { ...NO_NOTICE, handsOverUnlisted: context.identity.current.handsOverUnlisted === true }
  }

  get own(): UpgradeNotice {
    return this.#own
  }

  of(peer: MemberId): UpgradeNotice {
    return this.#received.get(peer) ?? NO_NOTICE
  }

  /** The anonymous callers of this server, and of its connected peers. */
  anonymousCallers(isUp: (peer: MemberId) => boolean): readonly string[] {
    const ofPeers = Array.from(this.#received).flatMap(([peer, notice]) => (isUp(peer) ? notice.anonymousCallers : []))
    return [...new Set([...this.#own.anonymousCallers, ...ofPeers])]
  }

  announce(change: Partial<UpgradeNotice>): void {
    this.#own = { ...this.#own, ...change }
    for (const peer of this.#context.directory.peers) this.#send(peer)
  }

  onNotice(from: MemberId, notice: UpgradeNotice): void {
    this.#received.set(from, notice)
  }

  /** Call after the handshake of the control lane. The peer may have been rolled back, and then sends no notice. */
  onUp(peer: MemberId): void {
    this.#received.delete(peer)
    const { handsOverUnlisted, mayFinish, mayFinishEarly, anonymousCallers } = this.#own
    if (handsOverUnlisted || mayFinish || mayFinishEarly || anonymousCallers.length > 0) this.#send(peer)
  }

  #send(peer: MemberId): void {
    const { levels, transport } = this.#context
    const isSupported = (levels.ofGroup(HOME_GROUP).of(peer) ?? 0) >= LEVELS.upgradeNotices
    if (isSupported) transport.send(peer, { type: 'upgradeNotice', ...this.#own })
  }
}
