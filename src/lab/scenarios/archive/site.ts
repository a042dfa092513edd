/** The machines on which one archived store runs, one after another, and their bucket. */
import { connectClient, type Client } from '../../../client/index.ts'
import type { BackupOptions, RunningServer, ServerEvent, ServerOptions } from '../../../cluster/member/index.ts'
import {
  initTarget,
  restoreCopy,
  soleMember,
  survey,
  TargetFiles,
  type ClockSide,
  type RestoreReport,
} from '../../../ops/archive/index.ts'
import { refuse, SkeinError, type Result } from '../../../platform/base/index.ts'
import { startServer } from '../../../server/index.ts'
import type { SimProcess, Simulation } from '../../sim/simulation.ts'
import { SimBucket } from './bucket.ts'

export const DATA = '/data'
const CLUSTER_KEY = new Uint8Array(32).fill(7)

export type SiteMachine = {
  readonly process: SimProcess
  readonly address: string
  /** Those of all its processes. */
  readonly events: ServerEvent[]
  running: RunningServer | undefined
}

export type SiteOptions = Partial<Omit<ServerOptions, 'backup'>> & { readonly backup?: Partial<BackupOptions> }

export class Site {
  readonly simulation: Simulation
  readonly bucket: SimBucket
  readonly backup: BackupOptions
  readonly #options: Partial<ServerOptions>
  #machines = 0

  constructor(simulation: Simulation, { backup, ...options }: SiteOptions = {}) {
    this.simulation = simulation
    this.backup = { to: 's3://bucket/store', ...backup }
    this.bucket = new SimBucket(simulation, this.backup.singleWriter !== true)
    this.#options = options
  }

  addMachine(): SiteMachine {
    const process = this.simulation.process(`M${++this.#machines}`)
    return { process, address: `${process.name}:7701`, events: [], running: undefined }
  }

  /** The target, as a command on this machine sees it. */
  filesOn({ process }: SiteMachine): TargetFiles {
    return new TargetFiles(
      process.world,
      this.bucket.open(process.world, process.name, this.backup.singleWriter === true),
    )
  }

  async init(): Promise<void> {
    await initTarget(this.filesOn(this.addMachine()), false)
  }

  /** Starts a new process, and ends any other on the machine. Never resolves if that process crashes. */
  async launch(machine: SiteMachine, changes: Partial<ServerOptions> = {}): Promise<Result<RunningServer>> {
    const { process, address } = machine
    this.kill(machine)
    const world = process.restart()
    const all = { name: 'S1', dataDirectory: DATA, listen: address, insecure: true, clusterKey: CLUSTER_KEY }
    const single = changes.join === undefined && { cluster: [{ name: changes.name ?? 'S1', address }] }
    const options = { ...all, ...single, ...this.#options, backup: this.backup, ...changes }
    const openArchiveTarget = async () =>
      this.bucket.open(world, process.name, options.backup !== false && options.backup?.singleWriter === true)
    const onEvent = (event: ServerEvent): void => {
      machine.events.push(event)
      if (event.type === 'removed') machine.running = undefined
    }
    const started = await this.simulation.call<Result<RunningServer>>((done) =>
      world.endOfTurn(() => startServer(world, { ...options, openArchiveTarget }, onEvent, done)),
    )
    if (started.ok) machine.running = started.value
    return started
  }

  async start(machine: SiteMachine, changes: Partial<ServerOptions> = {}): Promise<RunningServer> {
    const started = await this.launch(machine, changes)
    if (!started.ok) throw new SkeinError(started.error)
    return started.value
  }

  async stop(machine: SiteMachine): Promise<void> {
    const { running } = machine
    machine.running = undefined
    if (running !== undefined)
      await this.simulation.call<void>((done) => machine.process.world.endOfTurn(() => running.stop(done)))
  }

  kill(machine: SiteMachine, keepWrites: boolean = true): void {
    machine.running = undefined
    machine.process.crash({ keepWrites, silent: false })
  }

  connect({ address }: SiteMachine, timeoutMs: number = 20_000): Client {
    return connectClient(this.simulation.process('application').world, { endpoints: [address], timeoutMs })
  }

  /** `skein restore --at`, onto a new machine. */
  async restore(
    atMs?: number,
    keepsRevisions: boolean = false,
    clockSide?: ClockSide,
  ): Promise<RestoreReport & { readonly machine: SiteMachine }> {
    const machine = this.addMachine()
    const found = await survey(this.filesOn(machine))
    const { archive } = soleMember(found) ?? refuse('not-found', 'the target has no archive of a single server')
    const store = found.mark.type === 'used' ? found.mark.store : ''
    const request = {
      archive,
      store,
      dataDirectory: DATA,
      engine: this.#options.engine,
      atMs,
      keepsRevisions,
      clockSide,
    }
    return { ...(await restoreCopy(request)), machine }
  }
}
