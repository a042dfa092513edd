/**
 * Maps an IP address to the network to rate-limit or ban. An IPv6 client controls at least a /64, and can use a new
 * address for each request.
 */

/**
 * Returns the rate-limiting key for an IP address: its /64 for IPv6 (`2001:db8:1:2::/64`), or the address itself for
 * IPv4. Ports are stripped and embedded IPv4 (`::ffff:192.0.2.7`) is unwrapped. Other strings are returned unchanged.
 */
export function networkOf(address: string): string {
  const [, inBrackets, withPort] = /^\[([^\]]*)\](?::\d+)?$|^(\d+(?:\.\d+){3}):\d+$/.exec(address) ?? []
  const bare = inBrackets ?? withPort ?? address
  const groups = groupsOf(bare.replace(/%.*$/s, ''))
  if (groups === undefined) return bare
  const [high = 0, low = 0] = groups.slice(6)
  if (EMBEDDED.has(groups.slice(0, 6).join())) return [high >> 8, high & 255, low >> 8, low & 255].join('.')
  const network = groups.slice(0, 4).map((group) => group.toString(16))
  return `${network.join(':')}::/64`
}

/** The IPv4-mapped (`::ffff:0:0/96`) and NAT64 (`64:ff9b::/96`) prefixes. As a /64, all of IPv4 would be one caller. */
const EMBEDDED: ReadonlySet<string> = new Set(['0,0,0,0,0,65535', '100,65435,0,0,0,0'])

/** Parses an IPv6 address into its eight groups; undefined if invalid. */
function groupsOf(address: string): readonly number[] | undefined {
  const plain = address.replace(/(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/, (_, ...bytes: string[]) => {
    const [a = 0, b = 0, c = 0, d = 0] = bytes.slice(0, 4).map(Number)
    return Math.max(a, b, c, d) > 255 ? 'none' : `${(a * 256 + b).toString(16)}:${(c * 256 + d).toString(16)}`
  })
  const [before = '', after, ...more] = plain.split('::')
  if (!address.includes(':') || more.length > 0) return undefined
  const read = (part = ''): readonly string[] => (part === '' ? [] : part.split(':'))
  const [first, last] = [read(before), read(after)]
  const left = 8 - first.length - last.length
  if (after === undefined ? left !== 0 : left < 1) return undefined
  const groups = [...first, ...Array.from({ length: left }, () => '0'), ...last]
  return groups.every((group) => /^[\da-f]{1,4}$/i.test(group)) ? groups.map((group) => parseInt(group, 16)) : undefined
}
