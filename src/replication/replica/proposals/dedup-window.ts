/**
 * Deduplicates proposals: replicated state that makes a proposal logged twice take effect once. Per server it holds the
 * newest incarnation and a bitmap of applied sequences. The bitmap starts at `completedBelow`, below which the server
 * has all its responses, and so stays small. Source: Raft dissertation, section 6.3, per server instead of per client.
 */
import { invariant } from '../../../platform/base/index.ts'

/**
 * A server's in-flight proposals must span fewer sequence numbers than this, which limits its deduplication bitmap to 8
 * KiB.
 */
export const WINDOW_SIZE = 65_536

type ServerWindow = {
  incarnation: bigint
  completedBelow: number
  /** One past the server's highest applied proposal sequence number. */
  end: number
  /** Ring bitmap of applied proposals: bit `sequence % WINDOW_SIZE`, for sequence numbers in [completedBelow, end). */
  bits: Uint8Array
}

export type Origin = {
  readonly server: bigint
  readonly incarnation: bigint
  readonly sequence: number
  readonly completedBelow: number
}

export interface DedupWindows {
  /** Whether the command is not yet applied and not from an outdated incarnation of its server. */
  isNew(origin: Origin): boolean
  /**
   * Records the command as applied. Returns false for a duplicate or an outdated incarnation, which must be skipped.
   */
  admit(origin: Origin): boolean
  /**
   * Whether the command would take effect if applied now: it is neither a duplicate nor from an outdated incarnation.
   */
  isOpen(origin: Origin): boolean
  /** The newest incarnation of the server that has proposed, or 0. */
  incarnationOf(server: bigint): bigint
  /** Whether this proposal of the server's current incarnation has been applied. */
  applied(server: bigint, incarnation: bigint, sequence: number): boolean
  /**
   * Returns the encoded deduplication windows that changed since the last call. They must be stored in the same batch
   * as the commands' effects.
   */
  takeChanged(): { readonly server: bigint; readonly bytes: Uint8Array }[]
  load(server: bigint, bytes: Uint8Array): void
  /**
   * Frees all bitmaps until their servers propose again. Call it when the members change: a removed one never does, and
   * would otherwise cost 8 KiB for ever.
   */
  pack(): void
}

const HEADER_BYTES = 24

export function createDedupWindows(): DedupWindows {
  const windows = new Map<bigint, ServerWindow>()
  /** Windows in their encoded form. None of them is in `windows`. */
  const packed = new Map<bigint, Uint8Array>()
  const changed = new Set<bigint>()
  /** Reuse one DataView for all window headers: allocating one each time would cost more than the encoding itself. */
  const header = new DataView(new ArrayBuffer(HEADER_BYTES))

  const unpack = (server: bigint): ServerWindow | undefined => {
    const bytes = packed.get(server)
    if (bytes === undefined) return undefined
    const window = decode(bytes)
    packed.delete(server)
    windows.set(server, window)
    return window
  }
  const windowOf = (server: bigint): ServerWindow | undefined => windows.get(server) ?? unpack(server)

  const has = (window: ServerWindow, sequence: number): boolean => {
    if (sequence < window.completedBelow) return true
    if (sequence >= window.end) return false
    const bit = sequence % WINDOW_SIZE
    return ((window.bits[bit >> 3] as number) & (1 << (bit & 7))) !== 0
  }

  const advance = (window: ServerWindow, completedBelow: number): void => {
    if (completedBelow <= window.completedBelow) return
    const until = Math.min(completedBelow, window.end)
    for (let sequence = window.completedBelow; sequence < until; sequence++) {
      const bit = sequence % WINDOW_SIZE
      window.bits[bit >> 3] = (window.bits[bit >> 3] as number) & ~(1 << (bit & 7))
    }
    window.completedBelow = completedBelow
    if (window.end < completedBelow) window.end = completedBelow
  }

  const emptyWindow = (incarnation: bigint): ServerWindow => ({
    incarnation,
    completedBelow: 0,
    end: 0,
    bits: new Uint8Array(WINDOW_SIZE / 8),
  })

  return {
    isNew(origin) {
      const window = windowOf(origin.server)
      if (window === undefined || origin.incarnation > window.incarnation) return true
      return origin.incarnation === window.incarnation && !has(window, origin.sequence)
    },
    admit(origin) {
      let window = windowOf(origin.server)
      if (window === undefined || origin.incarnation > window.incarnation) {
        window = emptyWindow(origin.incarnation)
        windows.set(origin.server, window)
      } else if (origin.incarnation < window.incarnation) return false
      changed.add(origin.server)
      advance(window, origin.completedBelow)
      if (has(window, origin.sequence)) return false
      invariant(
        origin.sequence < window.completedBelow + WINDOW_SIZE,
        'proposal-window',
        () =>
          `sequence ${origin.sequence} of server ${origin.server} is ${origin.sequence - (window?.completedBelow ?? 0)} above its lowest open one`,
      )
      const bit = origin.sequence % WINDOW_SIZE
      window.bits[bit >> 3] = (window.bits[bit >> 3] as number) | (1 << (bit & 7))
      if (origin.sequence >= window.end) window.end = origin.sequence + 1
      return true
    },
    isOpen({ server, incarnation, sequence }) {
      const window = windowOf(server)
      if (window === undefined || incarnation > window.incarnation) return true
      return incarnation === window.incarnation && !has(window, sequence)
    },
    incarnationOf: (server) => windowOf(server)?.incarnation ?? 0n,
    applied(server, incarnation, sequence) {
      const window = windowOf(server)
      return window !== undefined && window.incarnation === incarnation && has(window, sequence)
    },
    takeChanged() {
      const encoded = [...changed].map((server) => ({
        server,
        bytes: packed.get(server) ?? encode(header, windows.get(server) as ServerWindow),
      }))
      changed.clear()
      return encoded
    },
    load(server, bytes) {
      windows.delete(server)
      packed.set(server, Uint8Array.from(bytes))
    },
    pack() {
      for (const [server, window] of windows) packed.set(server, encode(header, window))
      windows.clear()
    },
  }
}

/**
 * Encodes a deduplication window: incarnation (u64), completedBelow (f64), end (f64), then the bits of [completedBelow,
 * end) from bit 0.
 */
function encode(header: DataView<ArrayBuffer>, window: ServerWindow): Uint8Array {
  const count = window.end - window.completedBelow
  const bytes = new Uint8Array(HEADER_BYTES + Math.ceil(count / 8))
  header.setBigUint64(0, window.incarnation, true)
  header.setFloat64(8, window.completedBelow, true)
  header.setFloat64(16, window.end, true)
  bytes.set(new Uint8Array(header.buffer))
  for (let i = 0; i < count; i++) {
    const bit = (window.completedBelow + i) % WINDOW_SIZE
    if (((window.bits[bit >> 3] as number) & (1 << (bit & 7))) !== 0) {
      bytes[HEADER_BYTES + (i >> 3)] = (bytes[HEADER_BYTES + (i >> 3)] as number) | (1 << (i & 7))
    }
  }
  return bytes
}

function decode(bytes: Uint8Array): ServerWindow {
  invariant(bytes.length >= HEADER_BYTES, 'proposal-window-record', `record of ${bytes.length} bytes`)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const completedBelow = view.getFloat64(8, true)
  const end = view.getFloat64(16, true)
  const count = end - completedBelow
  invariant(
    count >= 0 && count <= WINDOW_SIZE && bytes.length === HEADER_BYTES + Math.ceil(count / 8),
    'proposal-window-record',
    `record of ${bytes.length} bytes for ${count} sequences`,
  )
  const window: ServerWindow = {
    incarnation: view.getBigUint64(0, true),
    completedBelow,
    end,
    bits: new Uint8Array(WINDOW_SIZE / 8),
  }
  for (let i = 0; i < count; i++) {
    if (((bytes[HEADER_BYTES + (i >> 3)] as number) & (1 << (i & 7))) === 0) continue
    const bit = (completedBelow + i) % WINDOW_SIZE
    window.bits[bit >> 3] = (window.bits[bit >> 3] as number) | (1 << (bit & 7))
  }
  return window
}
