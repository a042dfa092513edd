/**
 * Tracks connections whose handshake a fault corrupted. Each explains one peer rejection per end, which would otherwise
 * fail the run.
 */

/**
 * An upper bound on the size of the peer handshake. Corruption of later bytes closes the connection without rejecting
 * the peer.
 */
const HANDSHAKE_BYTES = 1_024
/**
 * An upper bound on the time from a handshake's corruption to the peer's rejection, even with delays and slow clocks.
 */
const REMEMBERED_MS = 10_000

type Connected = { readonly localAddress: string; readonly remoteAddress: string }
type Changed = Connected & { readonly atMs: number; readonly excusedAt: Set<string> }

export interface TamperedEnds {
  /**
   * Records that a fault corrupted bytes sent from this end of a connection. `sentBytes` is their offset in the stream.
   */
  note(end: Connected, sentBytes: number, nowMs: number): void
  /**
   * Whether a corrupted handshake explains a peer rejection between this process and `address`. Each corruption counts
   * once per end.
   */
  excuses(process: string, address: string, nowMs: number): boolean
}

export function createTampered(): TamperedEnds {
  let changed: Changed[] = []
  const isOf = (process: string, address: string): boolean => address.startsWith(`${process}:`)
  return {
    note({ localAddress, remoteAddress }, sentBytes, nowMs) {
      if (sentBytes >= HANDSHAKE_BYTES) return
      changed = changed.filter(({ atMs }) => nowMs - atMs <= REMEMBERED_MS)
      changed.push({ localAddress, remoteAddress, atMs: nowMs, excusedAt: new Set() })
    },
    excuses(process, address, nowMs) {
      const found = changed.find(({ localAddress, remoteAddress, atMs, excusedAt }) => {
        if (nowMs - atMs > REMEMBERED_MS || excusedAt.has(process)) return false
        return (
          (isOf(process, localAddress) && remoteAddress === address) ||
          (isOf(process, remoteAddress) && localAddress === address)
        )
      })
      found?.excusedAt.add(process)
      return found !== undefined
    },
  }
}
