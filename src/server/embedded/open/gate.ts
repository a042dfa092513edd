/** The network of an opened store's client. It holds dials back until there is a server, and an awaited restore is over. */
import { refusedDial } from '../../../client/index.ts'
import { err, type Failure, type SkeinError } from '../../../platform/base/index.ts'
import type { Address, Network, World } from '../../../platform/world/index.ts'
import { inBackground, observed, unreferenced, type OnConnection } from '../background.ts'
import { restoreObstacle } from '../ready.ts'
import type { Runtime } from '../runtime.ts'
import type { Link } from './links.ts'

type Links = {
  readonly link: () => Promise<Link>
  /** Why no server can be reached, if that is known. */
  readonly problem: () => string | undefined
  readonly onConnection: OnConnection
  readonly whileStarted: () => AbortSignal | undefined
}

const RESTORE_POLL_MS = 100
const REDIAL_MS = 20
/** A server that is stopping or gone. */
const ABSENT: readonly unknown[] = ['ENOENT', 'ECONNREFUSED', 'ECONNRESET', 'EPIPE', 'EAGAIN', 'UNKNOWN']

export class Gate {
  readonly #runtime: Runtime
  readonly #links: Links
  /** The endpoint of the directory's server. The others are its peers. */
  readonly #ownAddress: Address
  #opened: Promise<void> | undefined
  #whyUnrestored: string | undefined

  constructor(runtime: Runtime, links: Links, ownAddress: Address) {
    this.#runtime = runtime
    this.#links = links
    this.#ownAddress = ownAddress
  }

  get problem(): string | undefined {
    return this.#links.problem() ?? this.#whyUnrestored
  }

  async open(): Promise<void> {
    return (this.#opened ??= this.#awaitRestore().catch((error: unknown) => {
      this.#opened = undefined
      throw error
    }))
  }

  networkOf({ network: direct, clock }: World): Network {
    const network = unreferenced(observed(direct, this.#links.onConnection))
    const dial: Network['dial'] = (address, options, opened) => {
      const dialOwn = (via: Address): void =>
        network.dial(address, { ...options, via }, (dialled) => {
          if (dialled.ok) return opened(dialled)
          if (!isAbsent(dialled.error)) return opened(err(refusedDial(dialled.error)))
          return void clock.setTimer(REDIAL_MS, () => dial(address, options, opened))
        })
      const isOwn = address === this.#ownAddress
      this.open()
        .then(async () => (isOwn ? dialOwn((await this.#links.link()).via) : network.dial(address, options, opened)))
        .catch((error: SkeinError) => clock.setTimer(0, () => void opened(err(refusedDial(error)))))
    }
    return {
      listen: (...given) => network.listen(...given),
      dial,
      whyHeld: () => this.problem,
      whileStarted: this.#links.whileStarted,
    }
  }

  async #awaitRestore(): Promise<void> {
    const { clock } = inBackground(this.#runtime.openWorld())
    for (; ; await new Promise<void>((resolve) => void clock.setTimer(RESTORE_POLL_MS, resolve))) {
      const link = await this.#links.link()
      if (!link.awaitsRestore) break
      const condition = await link.condition()
      // A server without a leader may have applied only a part of its log.
      if (condition?.status.leader === undefined) continue
      const obstacle = restoreObstacle(condition)
      if (obstacle === undefined) break
      this.#whyUnrestored = `waiting for a restore: ${obstacle.why}. ${obstacle.hint}`
    }
    this.#whyUnrestored = undefined
  }
}

const isAbsent = ({ details }: Failure): boolean => ABSENT.includes(details?.['errno'] ?? 'UNKNOWN')
