/** One process of the application, written as the embedding guide says: its start, probe and SIGTERM handler. */
import { connectClient, type Client } from '../../../client/index.ts'
import { SkeinError, type Failure } from '../../../platform/base/index.ts'
import { startEmbedded, type EmbeddedServer, type Readiness, type Runtime } from '../../../server/embedded/index.ts'
import type { OnEvent, StartOptions } from '../../../server/embedded/index.ts'
import { startServer } from '../../../server/index.ts'
import { simulateLocalStores } from '../../local-reads.ts'
import type { SimProcess } from '../../sim/simulation.ts'
import { orError, startWorker } from './ledger.ts'

export type DiskSize = Pick<SimProcess['world'], 'diskSpace'>

type State =
  | { readonly type: 'starting' }
  | { readonly type: 'running'; readonly server: EmbeddedServer }
  /** `cause` is set if the server refused to start, or stopped by itself. */
  | { readonly type: 'exited'; readonly cause: Failure | undefined }

const runtimeOf = ({ world }: SimProcess, disk: DiskSize, onLocalRead: (() => void) | undefined): Runtime => ({
  openWorld: () => ({ ...world, ...disk, stop() {} }),
  startServer,
  ...(onLocalRead && { localStoresOf: (server) => simulateLocalStores(world, server, onLocalRead) }),
  connect: (options) => connectClient(world, options),
  warn: () => undefined,
  guardExitHandler: (handler) => handler,
})

export class Instance {
  readonly name: string
  readonly machine: SimProcess
  /** The last term of the home group that the server has reported. */
  term = 0
  /** Whether it has ever passed a probe. */
  wasReady = false
  #state: State = { type: 'starting' }
  #worker: ReturnType<typeof startWorker> | undefined
  /** Resolves once the application serves requests, or never will. Rejects on a bug. */
  readonly started: Promise<void>

  constructor(
    machine: SimProcess,
    options: StartOptions,
    warn: (message: string) => void,
    disk: DiskSize = {},
    onLocalRead?: () => void,
  ) {
    this.name = options.name
    this.machine = machine
    if (!machine.running) machine.restart()
    this.started = this.#start(runtimeOf(machine, disk, onLocalRead), options, warn)
  }

  async #start(runtime: Runtime, options: StartOptions, warn: (message: string) => void): Promise<void> {
    const onEvent: OnEvent = (event) => {
      if (event.type === 'leader') this.term = event.term
      if (event.type === 'warning') warn(event.message)
      if (event.type === 'removed') this.#state = { type: 'exited', cause: event.reason }
    }
    const server = await orError(startEmbedded(runtime, options, onEvent))
    if (this.#state.type === 'exited') return
    if (server instanceof SkeinError) {
      this.#state = { type: 'exited', cause: server }
      return
    }
    this.#state = { type: 'running', server }
    const refusal = await orError(server.ready({ featureLevel: true }))
    if (refusal === undefined && this.server() !== undefined) this.#worker = startWorker(server.client)
  }

  server(): EmbeddedServer | undefined {
    return this.#state.type === 'running' && this.machine.running ? this.#state.server : undefined
  }

  /** `server.client`, once `ready()` has resolved. */
  client(): Client | undefined {
    return this.#worker && this.server()?.client
  }

  exitCause(): Failure | undefined {
    return this.#state.type === 'exited' ? this.#state.cause : undefined
  }

  async readiness(): Promise<Readiness> {
    const readiness = await this.server()?.readiness()
    this.wasReady ||= readiness?.isReady === true
    return readiness ?? { isReady: false, reason: this.exitCause()?.message ?? this.#state.type }
  }

  /** SIGTERM. */
  async terminate(): Promise<void> {
    await this.#exit(async (server) =>
      server.stop({ keepQuorum: true, timeoutMs: 15_000 }).catch(async () => server.stop()),
    )
  }

  async leave(): Promise<void> {
    await this.#exit(async (server) => server.leave({ timeoutMs: 600_000 }))
  }

  async #exit(stop: (server: EmbeddedServer) => Promise<void>): Promise<void> {
    const server = this.server()
    if (server !== undefined) {
      await this.#worker?.stop({ withinMs: 10_000 })
      await stop(server)
    }
    this.kill()
  }

  /** SIGKILL. */
  kill(): void {
    this.#state = { type: 'exited', cause: this.exitCause() }
    this.machine.crash({ silent: false, keepWrites: true })
  }
}
