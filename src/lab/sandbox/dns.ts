/** Replaces `dns.lookup`: a simulated process's address is its name. Unknown names fail only on connect. */
import dns from 'node:dns'
import type { Replacer } from './monkey-patch.ts'

const LOOPBACK = '127.0.0.1'
const FAMILY = 4

type FoundAddress = { readonly address: string; readonly family: number }
type AddressCallback = (error: null, address: string | readonly FoundAddress[], family?: number) => void

export function replaceDns({ replace }: Replacer): void {
  const find = (host: string): FoundAddress => ({ address: host === 'localhost' ? LOOPBACK : host, family: FAMILY })
  const isAll = (options: unknown): boolean =>
    typeof options === 'object' && options !== null && 'all' in options && options.all === true

  replace(dns, 'lookup', (_guest, args: readonly [string, ...unknown[]]) => {
    const found = find(args[0])
    const callback = args.at(-1) as AddressCallback
    if (isAll(args[1])) setImmediate(callback, null, [found])
    else setImmediate(callback, null, found.address, found.family)
  })
  replace(dns.promises, 'lookup', async (_guest, [host, options]: readonly [string, unknown?]) => {
    const found = find(host)
    return isAll(options) ? [found] : found
  })
}
