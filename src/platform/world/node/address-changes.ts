/** Detects network changes by polling this machine's addresses, since Node.js has no event for them. */
import { networkInterfaces } from 'node:os'
import type { Timer, World } from '../index.ts'

const EVERY_MS = 1_000

/** Calls back whenever this machine's IP addresses change. Returns a function that stops watching. */
export function watchAddresses(
  clock: Pick<World['clock'], 'setTimer'>,
  changed: () => void,
  read: typeof networkInterfaces = networkInterfaces,
): () => void {
  let last = addresses(read)
  let timer: Timer | undefined
  const wait = (): void => {
    timer = clock.setTimer(EVERY_MS, () => {
      wait()
      const now = addresses(read)
      const isSame = now === last
      last = now
      if (!isSame) changed()
    })
  }
  wait()
  return () => timer?.cancel()
}

function addresses(read: typeof networkInterfaces): string {
  try {
    const all = Object.values(read()).flatMap((some) => some ?? [])
    const outer = all.filter(({ internal }) => !internal).map(({ address }) => address)
    return outer.toSorted().join()
  } catch {
    // Some phones and sandboxes deny access to the network interfaces.
    return ''
  }
}
