/** What members tell each other about their part in an upgrade. A notice holds until the next one, or the next handshake. */
import type { MemberId } from '../../../platform/base/index.ts'
import type { UpgradeNotice } from '../../../protocol/wire/index.ts'
import type { ServerTransport } from '../groups/transport.ts'
import type { Directory } from './directory.ts'
import type { IdentityStore } from './identity-store.ts'

type NoticesContext = {
  readonly transport: Pick<ServerTransport, 'send'>
  readonly directory: Pick<Directory, 'peers' | 'perMember'>
  readonly identity: Pick<IdentityStore, 'current'>
}

const NO_NOTICE: UpgradeNotice = {
  handsOverUnlisted: false,
  mayFinish: false,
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

  of(peer: MemberId): UpgradeNotice {
    return this.#received.get(peer) ?? NO_NOTICE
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
    if (this.#own.handsOverUnlisted || this.#own.mayFinish) this.#send(peer)
  }

  #send(peer: MemberId): void {
    const unused = { mayFinishEarly: false, anonymousCallers: [] }
    this.#context.transport.send(peer, { type: 'upgradeNotice', ...this.#own, ...unused })
  }
}
