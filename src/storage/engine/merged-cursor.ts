/**
 * A merge iterator over the memtables and the on-disk store. The newest layer that has a key wins; an undefined value
 * is a tombstone.
 */
import { compareBytes } from '../../platform/base/index.ts'
import type { MapCursor } from './ordered-map.ts'
import type { EngineCursor } from './types.ts'

type Layer = MapCursor<Uint8Array | undefined>

export class MergedCursor implements EngineCursor {
  private readonly open: () => readonly Layer[]
  private readonly generation: () => number
  private readonly version: () => number
  private readonly reverse: boolean
  private layers: readonly Layer[] = []
  /** Whether each layer's cursor has a current entry, i.e. is not exhausted. */
  private live: boolean[] = []
  private opened = -1
  private overlayVersion = -1
  private current: { readonly key: Uint8Array; readonly value: Uint8Array } | undefined
  private ended = false

  /**
   * `generation` changes when a checkpoint or restore replaces the layers, and `version` when the active memtable is
   * written to.
   */
  constructor(open: () => readonly Layer[], generation: () => number, version: () => number, reverse: boolean) {
    this.open = open
    this.generation = generation
    this.version = version
    this.reverse = reverse
  }

  get key(): Uint8Array {
    return (this.current as { key: Uint8Array }).key
  }

  get value(): Uint8Array {
    return (this.current as { value: Uint8Array }).value
  }

  next(): boolean {
    if (this.ended) return false
    const last = this.current
    if (last === undefined) {
      if (this.opened !== -1) return false
      this.reopen()
      this.live = this.layers.map((layer) => layer.next())
      this.overlayVersion = this.version()
      return this.settle()
    }
    // A checkpoint's start and end replace the memtables, so all cursors must re-seek. After a write, only the active
    // memtable's must.
    if (this.opened !== this.generation()) {
      this.reopen()
      this.live = this.layers.map((layer) => layer.seek(last.key))
    } else if (this.overlayVersion !== this.version()) {
      this.live[0] = (this.layers[0] as Layer).seek(last.key)
    }
    this.overlayVersion = this.version()
    this.pass(last.key)
    return this.settle()
  }

  seek(key: Uint8Array): boolean {
    this.reopen()
    this.live = this.layers.map((layer) => layer.seek(key))
    this.overlayVersion = this.version()
    return this.settle()
  }

  close(): void {
    this.layers = []
    this.live = []
    this.ended = true
  }

  private reopen(): void {
    if (this.opened === this.generation()) return
    this.layers = this.open()
    this.opened = this.generation()
  }

  /** Advances every layer's cursor past `key`. */
  private pass(key: Uint8Array): void {
    for (let i = 0; i < this.layers.length; i++) {
      const layer = this.layers[i] as Layer
      while (this.live[i] && !this.isBehind(layer.key, key)) this.live[i] = layer.next()
    }
  }

  private isBehind(candidate: Uint8Array, key: Uint8Array): boolean {
    const order = compareBytes(candidate, key)
    return this.reverse ? order < 0 : order > 0
  }

  private settle(): boolean {
    for (;;) {
      let best: Layer | undefined
      for (let i = 0; i < this.layers.length; i++) {
        if (this.live[i] === false) continue
        const layer = this.layers[i] as Layer
        if (best === undefined || this.isBehind(best.key, layer.key)) best = layer
      }
      if (best === undefined) {
        this.current = undefined
        return false
      }
      const { key, value } = best
      if (value !== undefined) {
        this.current = { key, value }
        return true
      }
      this.pass(key)
    }
  }
}
