/**
 * Decides when the WAL runs ahead: it completes a batch's appends as their write begins, behind the output gate. The gate
 * holds all output meanwhile, even responses to reads, so the disk must be unlikely to keep it shut.
 */
import { InvariantViolation } from '../../platform/base/index.ts'
import type { OutputGate, World } from '../../platform/world/index.ts'
import type { LogOptions } from './types.ts'

const SLOW_WRITE_MS = 2
/** After the start, and after each slow write. */
const FAST_WRITES_NEEDED = 16
/** Larger batches come from concurrent writers, whose applying already overlaps with the next write. */
const MAX_BATCH_BYTES = 16 * 1024
/** Even a write into preallocated space needs room if the file has been cloned. */
const MIN_FREE_BYTES = 256 * 1024 * 1024
/** An applied entry cannot be undone, so a server whose disk refuses it can only stay silent, or stop. */
const MAX_REFUSED_MS = 5_000

type Conditions = Pick<LogOptions, 'freeBytes' | 'mayShutGate'>

export class RunAhead {
  readonly #world: World
  readonly #gate: OutputGate
  readonly #conditions: Conditions
  #fastWrites = 0
  #shutAtMs = 0
  /** Number of batches that ran ahead. */
  batches = 0

  constructor(world: World, gate: OutputGate, conditions: Conditions) {
    this.#world = world
    this.#gate = gate
    this.#conditions = conditions
  }

  /** Whether a batch of this size may run ahead now. */
  allows(sizeBytes: number): boolean {
    if (this.#gate.isShut || this.#fastWrites < FAST_WRITES_NEEDED || sizeBytes > MAX_BATCH_BYTES) return false
    const { freeBytes, mayShutGate } = this.#conditions
    return mayShutGate?.() !== false && (freeBytes?.() ?? Infinity) >= MIN_FREE_BYTES
  }

  /** Shuts the gate, and returns the ticket for the batch's write. */
  begin(): number {
    this.#shutAtMs = this.#world.clock.monotonicMs()
    this.batches++
    return this.#gate.shut()
  }

  /** Call it once that batch is durable. */
  readonly end = (): void => this.#gate.open()

  /** Call it after each write that has not grown the file. A large one says little about the next small one. */
  onWritten(sizeBytes: number, tookMs: number): void {
    if (sizeBytes > MAX_BATCH_BYTES) return
    this.#fastWrites = tookMs > SLOW_WRITE_MS ? 0 : this.#fastWrites + 1
  }

  /** Call it whenever a full disk refuses a batch. */
  onRefused(): void {
    this.#fastWrites = 0
    if (this.#world.clock.monotonicMs() - this.#shutAtMs >= MAX_REFUSED_MS) this.onClosed()
  }

  /** Call it when the WAL retries no more. */
  onClosed(): void {
    if (!this.#gate.isShut) return
    const detail = 'the disk is full, and refuses a write that is applied but not acknowledged: free space, and restart'
    this.#world.fail(new InvariantViolation('log-ahead-failed', detail))
  }
}
