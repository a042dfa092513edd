/**
 * Tracks connections whose handshake a fault corrupted. Each explains one peer rejection per end, which would otherwise
 * fail the run.
 */

/** An upper bound on the peer handshake. Later corruption closes the connection without a rejection. */
const HANDSHAKE_BYTES = 1_024
/** An upper bound on the time from corruption to rejection, even with delays and slow clocks. */
const REMEMBERED_MS = 10_000

type Connected = { readonly localAddress: string; readonly remoteAddress: string }
type Changed = Connected & { readonly atMs: number; readonly excusedAt: Set<string> }

export interface TamperedEnds {
  /** Called when a fault has changed bytes from this end. `sentBytes` is how many had been sent before them. */
  note(end: Connected, sentBytes: number, nowMs: number): void
  /** Whether a rejection between this process and `address` is explained. Each corruption counts once. */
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
