/** The platform that runs the instances. It knows machines, disks and the readiness probe, and nothing of the cluster. */
import { connectClient, type Client } from '../../../client/index.ts'
import type { StartOptions } from '../../../server/embedded/index.ts'
import type { Draws } from '../../sim/keyed-random.ts'
import type { SimProcess, Simulation } from '../../sim/simulation.ts'
import { Instance, type DiskSize } from './instance.ts'
import { blobBytesOn, OBJECT_TUNING, ROOT } from './ledger.ts'

export const DATA = 'data'
export const RETENTION_MS = 180_000
const PROBE_MS = 250
const READY_WITHIN_MS = 180_000
/** Copying a server's objects over it outlasts the timeout of the SIGTERM handler. */
const SLOW_LINK = { bytesPerMs: 60, addedMs: 10 } as const

/** A disk of this size keeps `RESERVE_BYTES` free of objects. */
const DISK_BYTES = 1e11
const RESERVE_BYTES = 2 ** 31

/** Ends a run at a problem after which no further step makes sense. */
export class Halt extends Error {}

export type PlatformStep = {
  /** The number of instances after the step, or undefined if it is impossible with `size`. */
  sizeAfter(size: number): number | undefined
  run(platform: Platform, given: { readonly size: number; readonly durationMs: number }): Promise<void>
}

export const addressOf = ({ name }: SimProcess): string => `${name}:7701`

export class Platform {
  readonly simulation: Simulation
  /** The machine of each instance that should run, by the instance's name. */
  readonly slots: Map<string, SimProcess> = new Map()
  /** The option that lists the instances' addresses. */
  peersIn: 'cluster' | 'join' = 'cluster'
  /** Whether users send no requests. */
  isIdle = true
  /** The log of the instances, which the platform never reads. */
  readonly warnings: string[] = []
  /** Checks the invariants that hold whenever all instances are ready. */
  onAllReady: () => void = () => undefined
  /** Called when an instance whose move was undone is ready again as the same member. */
  onReturned: () => void = () => undefined
  /** Checks that the given instances take every kind of write, or halts with `problem`. */
  checkServing: ((instances: readonly Instance[], problem: string) => Promise<void>) | undefined
  /** Checks that every acknowledged write can be read. */
  checkDurable: (() => Promise<void>) | undefined
  /** Whether the application enables authentication. */
  hasUsers = false
  tuning: StartOptions['tuning']
  /** If set, the instances' clients read locally, and call it for each such read. */
  onLocalRead: (() => void) | undefined
  /** The instances that have come since all were last ready. */
  readonly newcomers: Set<string> = new Set()
  /** The room for objects on the machines whose disk is limited, in bytes. */
  readonly rooms: Map<SimProcess, number> = new Map()
  readonly #instances = new Map<string, Instance>()
  readonly #machines: SimProcess[] = []
  readonly #hasSlowLinks: boolean
  readonly #onBug: (error: unknown) => void
  readonly #draws: Draws
  #drawn = 0
  #names = 0

  constructor(simulation: Simulation, hasSlowLinks: boolean, onBug: (error: unknown) => void) {
    this.simulation = simulation
    this.#hasSlowLinks = hasSlowLinks
    this.#onBug = onBug
    this.#draws = simulation.draws('deploys', 'platform')
  }

  draw(below: number): number {
    return this.#draws.integer(this.#drawn++, below)
  }

  /** The instances that have been started, in a random order. */
  shuffled(): readonly Instance[] {
    const shuffled: Instance[] = []
    for (const instance of this.instances()) shuffled.splice(this.draw(shuffled.length + 1), 0, instance)
    return shuffled
  }

  instances(): readonly Instance[] {
    return Array.from(this.slots.keys()).flatMap((name) => this.#instances.get(name) ?? [])
  }

  instance(name: string): Instance {
    return this.#instances.get(name) as Instance
  }

  elections(): number {
    return Math.max(0, ...this.instances().map(({ term }) => term))
  }

  newMachine(isSlow: boolean = this.#hasSlowLinks): SimProcess {
    const { simulation } = this
    const machine = simulation.process(`m${this.#machines.length + 1}`)
    for (const other of isSlow ? this.#machines : []) {
      simulation.link(machine.name, other.name).impair(SLOW_LINK)
      simulation.link(other.name, machine.name).impair(SLOW_LINK)
    }
    this.#machines.push(machine)
    return machine
  }

  /** Adds slots until there are `size`, and returns their names. */
  addSlots(size: number): readonly string[] {
    const names = Array.from({ length: size - this.slots.size }, () => `S${++this.#names}`)
    for (const name of names) this.slots.set(name, this.newMachine())
    return names
  }

  start(name: string): Instance {
    const machine = this.slots.get(name) as SimProcess
    if (machine.disk.peek(`${DATA}/identity.json`) === undefined) this.newcomers.add(name)
    const instance = this.startOn(machine, name)
    this.#instances.set(name, instance)
    return instance
  }

  /** Starts a process with the configuration of `name`. It gets no requests. */
  startOn(machine: SimProcess, name: string): Instance {
    const slots = new Map([...this.slots, [name, machine]])
    const cluster = Array.from(slots, ([member, host]) => ({ name: member, address: addressOf(host) }))
    const peers = this.peersIn === 'cluster' ? { cluster } : { join: cluster.map(({ address }) => address) }
    const options: StartOptions = {
      name,
      listen: addressOf(machine),
      dataDirectory: DATA,
      ...(cluster.length > 1 && peers),
      clusterKey: new Uint8Array(32).fill(7),
      insecure: true,
      ...(this.hasUsers && { client: { auth: ROOT } }),
      replaceLostDisk: true,
      autoCompaction: { mode: 'periodic', retentionMs: RETENTION_MS },
      tuning: { files: OBJECT_TUNING, ...this.tuning },
    }
    const warn = (message: string): void => void this.warnings.push(`${name}: ${message}`)
    const instance = new Instance(machine, options, warn, this.#diskOf(machine), this.onLocalRead)
    instance.started.catch(this.#onBug)
    return instance
  }

  #diskOf(machine: SimProcess): DiskSize {
    if (!this.rooms.has(machine)) return {}
    const roomBytes = (): number => (this.rooms.get(machine) ?? RESERVE_BYTES) - blobBytesOn(machine.disk)
    return { diskSpace: () => ({ sizeBytes: DISK_BYTES, freeBytes: RESERVE_BYTES + roomBytes() }) }
  }

  /** A client on the first one's machine that calls only these instances. */
  connect(instances: readonly Instance[]): Client {
    const endpoints = instances.map(({ machine }) => addressOf(machine))
    const { world } = (instances[0] as Instance).machine
    return connectClient(world, { endpoints, dialLeaders: false, ...(this.hasUsers && { auth: ROOT }) })
  }

  /** Whether one of the instances passes a probe before the timeout. */
  async isAnyReadyWithin(instances: readonly Instance[], timeoutMs: number): Promise<boolean> {
    const { simulation } = this
    for (const endMs = simulation.nowMs + timeoutMs; simulation.nowMs < endMs; await simulation.sleep(PROBE_MS))
      if ((await Promise.all(instances.map(whyUnready))).includes(undefined)) return true
    return false
  }

  /** Polls until `obstacle` returns undefined. Halts the run with the last obstacle if that takes too long. */
  async poll(obstacle: () => Promise<string | undefined>, withinMs: number = READY_WITHIN_MS): Promise<void> {
    const { simulation } = this
    const endMs = simulation.nowMs + withinMs
    for (let problem = await obstacle(); problem !== undefined; problem = await obstacle()) {
      if (simulation.nowMs >= endMs || simulation.findings.length > 0) throw new Halt(problem)
      await simulation.sleep(PROBE_MS)
    }
  }

  async awaitReadyOrExit(instance: Instance): Promise<void> {
    await this.poll(async () => (instance.exitCause() === undefined ? whyUnready(instance) : undefined))
  }

  /** Waits until all instances pass the same round of probes. */
  async awaitAllReady(): Promise<void> {
    await this.poll(async () => {
      const exited = this.instances().find((instance) => instance.exitCause() !== undefined)
      if (exited !== undefined)
        throw new Halt(`becomes-ready: ${exited.name} has stopped: ${exited.exitCause()?.message}`)
      return (await Promise.all(this.instances().map(whyUnready))).find((why) => why !== undefined)
    })
    this.onAllReady()
    await this.#checkNextStep()
  }

  /** The invariant `next-step`: as soon as a newcomer and all others are ready, any instance may stop. */
  async #checkNextStep(): Promise<void> {
    const newcomers = Array.from(this.newcomers)
    this.newcomers.clear()
    if (this.checkServing === undefined || newcomers.length === 0 || this.instances().length < 3) return
    // The loss of the newcomer itself would show nothing.
    const stopped = this.shuffled().find(({ name }) => !newcomers.includes(name))
    if (stopped === undefined) return
    stopped.kill()
    const others = this.instances().filter((instance) => instance !== stopped)
    await this.checkServing(others, `next-step: ${newcomers.join(', ')} became ready, but without ${stopped.name}`)
    this.start(stopped.name)
    await this.awaitAllReady()
  }

  /** The client of a ready instance. */
  async client(): Promise<Client> {
    await this.awaitAllReady()
    const [instance] = this.shuffled()
    await instance?.started
    return instance?.client() ?? Promise.reject(new Halt(`becomes-ready: ready() of ${instance?.name} has rejected`))
  }
}

async function whyUnready(instance: Instance): Promise<string | undefined> {
  const { isReady, reason } = await instance.readiness()
  return isReady ? undefined : `becomes-ready: ${instance.name} is neither ready nor has it stopped: ${reason}`
}
