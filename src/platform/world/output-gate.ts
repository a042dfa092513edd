/**
 * The output gate, which lets a server without peers apply a WAL batch while the disk writes it (architecture rule 6).
 * Until that write is durable the gate is shut, and whatever would leave the process's memory waits in one queue. A crash
 * loses the queue together with the write. The server's thread never blocks here.
 *
 * `withOutputGate` covers the network, the disk and logging. The store's commits and the messages to the host thread call `pass`.
 * What another thread reads from shared memory carries a ticket instead (`tickets.ts`), so that the WAL's thread can
 * release it.
 * Source: Nightingale et al., "Rethink the Sync" (OSDI 2006).
 */
import { invariant, ok } from '../base/index.ts'
import type { Diagnostics } from './diagnostics.ts'
import type { Disk, DiskFile } from './disk.ts'
import type { Connection, ConnectionHandlers, Network } from './network.ts'
import type { SharedMemory } from './shared-memory.ts'
import { Tickets } from './tickets.ts'

export class OutputGate {
  readonly tickets: Tickets
  /** For the WAL, and for what must make room for its write. */
  readonly ungatedDisk: Disk
  /** Defined while the gate is shut. */
  #held: (() => void)[] | undefined

  constructor(tickets: Tickets, ungatedDisk: Disk) {
    this.tickets = tickets
    this.ungatedDisk = ungatedDisk
  }

  get isShut(): boolean {
    return this.#held !== undefined
  }

  /** Returns the ticket of the write that will open it. */
  shut(): number {
    invariant(this.#held === undefined, 'one-batch-ahead')
    this.#held = []
    return this.tickets.issue()
  }

  open(): void {
    const held = this.#held
    invariant(held !== undefined, 'gate-was-shut')
    this.#held = undefined
    // First, so that a client that gets a response also finds its write by a local read.
    this.tickets.release()
    for (const effect of held) effect()
  }

  /** Runs `effect` once everything that the server has applied is durable. Keeps the order of the calls. */
  pass(effect: () => void): void {
    if (this.#held === undefined) effect()
    else this.#held.push(effect)
  }
}

/** What this file needs of a World. */
type GateableWorld = {
  readonly network: Network
  readonly disk: Disk
  readonly diagnostics: Diagnostics
  readonly endOfTurn: (callback: () => void) => void
  readonly sharedMemory?: SharedMemory
  readonly tickets?: Tickets
  readonly outputGate?: OutputGate
}

/** The World for a server that may run ahead of its WAL. */
export function withOutputGate<W extends GateableWorld>(world: W): W & { readonly outputGate: OutputGate } {
  invariant(world.sharedMemory !== undefined, 'gate-has-shared-memory')
  const outputGate = new OutputGate(world.tickets ?? new Tickets(world.sharedMemory), world.disk)
  const diagnostics: Diagnostics = {
    enabled: (level) => world.diagnostics.enabled(level),
    log: (...event) => outputGate.pass(() => world.diagnostics.log(...event)),
  }
  return {
    ...world,
    outputGate,
    diagnostics,
    network: gatedNetwork(world, outputGate),
    disk: gatedDisk(world.disk, outputGate),
  }
}

/** The World as the WAL sees it. */
export const withUngatedDisk = <W extends GateableWorld>(world: W): W =>
  world.outputGate === undefined ? world : { ...world, disk: world.outputGate.ungatedDisk }

function gatedNetwork(world: GateableWorld, gate: OutputGate): Network {
  const { network } = world
  return {
    ...network,
    listen(address, options, accept, done) {
      const acceptGated: typeof accept = (inner) => {
        const { connection, adapt } = gatedConnection(world, gate, inner)
        return adapt(accept(connection))
      }
      gate.pass(() => network.listen(address, options, acceptGated, done))
    },
    dial(address, options, opened) {
      const openedGated: typeof opened = (dialled) => {
        if (!dialled.ok) return opened(dialled)
        const { connection, adapt } = gatedConnection(world, gate, dialled.value)
        const handlers = opened(ok(connection))
        return handlers && adapt(handlers)
      }
      gate.pass(() => network.dial(address, options, openedGated))
    },
  }
}

type GatedConnection = {
  readonly connection: Connection
  readonly adapt: (handlers: ConnectionHandlers) => ConnectionHandlers
}

function gatedConnection({ endOfTurn }: GateableWorld, gate: OutputGate, inner: Connection): GatedConnection {
  let owner: ConnectionHandlers | undefined
  let heldBytes = 0
  let isDrainOwed = false
  /** From the owner's `close` or `reset`, which may wait at the gate, or from `onClose`. */
  let isEnding = false

  const drain = (): void => {
    if (!isDrainOwed || isEnding || heldBytes > 0) return
    isDrainOwed = false
    owner?.onDrain()
  }
  /** A held write reports backpressure, which bounds the queue. */
  const hold = (bytes: Uint8Array, isFollowed: boolean | undefined): boolean => {
    heldBytes += bytes.length
    gate.pass(() => {
      heldBytes -= bytes.length
      if (inner.write(bytes, isFollowed) && heldBytes === 0) endOfTurn(drain)
    })
    return false
  }
  const end = (how: 'close' | 'reset'): void => {
    isEnding = true
    gate.pass(() => inner[how]())
  }

  const connection: Connection = {
    localAddress: inner.localAddress,
    remoteAddress: inner.remoteAddress,
    tlsIdentity: inner.tlsIdentity,
    certificateProblem: (rules) => inner.certificateProblem(rules),
    ...(inner.lookUpOrigin && { lookUpOrigin: inner.lookUpOrigin.bind(inner) }),
    write(bytes, isFollowed) {
      if (isEnding) return true
      const mustHold = gate.isShut && inner.honoursTickets !== true
      const hasRoom = mustHold ? hold(bytes, isFollowed) : inner.write(bytes, isFollowed)
      if (!hasRoom) isDrainOwed = true
      return hasRoom
    },
    bufferedBytes: () => heldBytes + inner.bufferedBytes(),
    pause: () => inner.pause(),
    resume: () => inner.resume(),
    prioritize: () => inner.prioritize?.(),
    unref: () => inner.unref?.(),
    close: () => end('close'),
    reset: () => end('reset'),
  }
  const adapt = (handlers: ConnectionHandlers): ConnectionHandlers => {
    owner = handlers
    return {
      onData: (bytes) => (isEnding ? undefined : handlers.onData(bytes)),
      onDrain: drain,
      onClose(reason) {
        isEnding = true
        handlers.onClose(reason)
      },
    }
  }
  return { connection, adapt }
}

/** Reads wait too, which keeps their order with the changes. */
function gatedDisk(disk: Disk, gate: OutputGate): Disk {
  return {
    open: (path, options, done) =>
      gate.pass(() => disk.open(path, options, (file) => done(file.ok ? ok(gatedFile(file.value, gate)) : file))),
    readWhole: (...call) => gate.pass(() => disk.readWhole(...call)),
    replace: (...call) => gate.pass(() => disk.replace(...call)),
    rename: (...call) => gate.pass(() => disk.rename(...call)),
    remove: (...call) => gate.pass(() => disk.remove(...call)),
    list: (...call) => gate.pass(() => disk.list(...call)),
    makeDirectory: (...call) => gate.pass(() => disk.makeDirectory(...call)),
    syncDirectory: (...call) => gate.pass(() => disk.syncDirectory(...call)),
    lock: (...call) => gate.pass(() => disk.lock(...call)),
  }
}

function gatedFile(file: DiskFile, gate: OutputGate): DiskFile {
  return {
    path: file.path,
    write: (offset, parts, done) => gate.pass(() => file.write(offset, parts, done)),
    read: (...call) => gate.pass(() => file.read(...call)),
    datasync: (done) => gate.pass(() => file.datasync(done)),
    truncate: (...call) => gate.pass(() => file.truncate(...call)),
    size: (done) => gate.pass(() => file.size(done)),
    close: (done) => gate.pass(() => file.close(done)),
  }
}
