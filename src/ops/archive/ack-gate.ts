/**
 * Decides when a single server's WAL append counts as durable. An entry is applied only afterwards, so no response, read,
 * watch event or job can show a write that the gate holds.
 */
import { invariant } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

/**
 * `archive`: once a record has the append, so the conditional PUT is the fence. `lease`: while the server is the known
 * owner, and its archive keeps up. `shut`: never, for good.
 */
export type AckMode = 'open' | 'archive' | 'lease' | 'shut'

export type AckGateHost = {
  readonly world: World
  /** False once the server has peers, whose quorum acknowledges. */
  readonly isAlone: () => boolean
  readonly hasLease: () => boolean
  /** The serial of the last cut that a restore would reach. */
  readonly restorableSerial: () => number
  readonly onHeld: () => void
}

/** `serial` is that of the first cut with the append. One without `entries` has only timekeeping, and just keeps its place. */
type Held = { readonly acknowledge: () => void; readonly entries: number; serial: number }

/** Writers that were just answered come back within this share of an upload's time, and join the next. */
const LINGER_SHARE = 1 / 4
const MAX_LINGER_MS = 20

export class AckGate {
  readonly #host: AckGateHost
  #mode: AckMode = 'open'
  #held: Held[] = []
  #uncutEntries = 0
  #cutAtMs = 0
  /** After an upload: how many entries the next may expect, and until when. */
  #expected = { entries: 0, untilMs: 0 }
  #isReleaseDue = false

  constructor(host: AckGateHost) {
    this.#host = host
  }

  get awaitsArchive(): boolean {
    return this.#mode === 'archive' && this.#host.isAlone()
  }

  get isHolding(): boolean {
    return this.#held.length > 0
  }

  set(mode: AckMode): void {
    if (this.#mode !== 'shut') this.#mode = mode
    this.release()
  }

  /** Keeps the order of the calls. */
  pass(entries: number, acknowledge: () => void): void {
    const held = { acknowledge, entries, serial: Infinity }
    if (this.#held.length === 0 && this.#mayPass(held)) return acknowledge()
    this.#held.push(held)
    this.#uncutEntries += entries
    return this.#host.onHeld()
  }

  /** The time until the held appends should get their cut: a group commit. */
  cutInMs(): number {
    if (!this.awaitsArchive || this.#uncutEntries === 0) return Infinity
    const { entries, untilMs } = this.#expected
    return this.#uncutEntries >= entries ? 0 : Math.max(0, untilMs - this.#nowMs())
  }

  /** Call it in the turn of a cut that has all durable appends. */
  onCut(serial: number): void {
    for (const held of this.#held) held.serial = Math.min(held.serial, serial)
    this.#uncutEntries = 0
    this.#cutAtMs = this.#nowMs()
  }

  /** An image has only what is applied, so the cuts before it no longer count. */
  onBreak(): void {
    for (const held of this.#held) held.serial = Infinity
    this.#uncutEntries = this.#held.reduce((sum, { entries }) => sum + entries, 0)
  }

  /** Call it whenever a held append may pass. */
  release(): void {
    if (this.#held.length === 0 || this.#isReleaseDue) return
    this.#isReleaseDue = true
    this.#host.world.endOfTurn(() => {
      this.#isReleaseDue = false
      const firstHeld = this.#held.findIndex((held) => !this.#mayPass(held))
      const passed = this.#held.splice(0, firstHeld < 0 ? this.#held.length : firstHeld)
      let entries = 0
      for (const held of passed) {
        entries += held.entries
        if (held.serial === Infinity) this.#uncutEntries -= held.entries
      }
      invariant(this.#uncutEntries >= 0, 'gate-counts-entries')
      const lingerMs = Math.min(MAX_LINGER_MS, (this.#nowMs() - this.#cutAtMs) * LINGER_SHARE)
      if (entries > 0) this.#expected = { entries: entries + this.#uncutEntries, untilMs: this.#nowMs() + lingerMs }
      for (const { acknowledge } of passed) acknowledge()
      if (this.#held.length > 0 && passed.length > 0) this.#host.onHeld()
    })
  }

  /** The next cut must wait for this, which tells how many writers to expect. */
  get isReleasing(): boolean {
    return this.#isReleaseDue
  }

  #nowMs(): number {
    return this.#host.world.clock.monotonicMs()
  }

  #mayPass({ entries, serial }: Held): boolean {
    const { isAlone, hasLease, restorableSerial } = this.#host
    if (this.#mode === 'shut') return false
    if (this.#mode === 'open' || !isAlone()) return true
    return this.#mode === 'lease' ? hasLease() : entries === 0 || serial <= restorableSerial()
  }
}
