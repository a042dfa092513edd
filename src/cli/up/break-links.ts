/** Proxies the peer connections of `skein up --breakable`, so that links can be partitioned or delayed. */
import { openProxy, type Effect, type Proxy } from '../../lab/real/index.ts'
import { refuse } from '../exit.ts'
import { BREAK_SLOW_MS, type BreakState, type BreakLink } from '../../protocol/wire/index.ts'

type LinkState = BreakState['links'][number]['state']
type LinkedServer = { readonly name: string; readonly address: string }

export interface Links {
  readonly all: BreakState['links']
  /** The `--dial` flag that routes this server's peer connections through the proxies. */
  optionOf(name: string): string
  /** Partitions, slows or heals the link between two servers. Throws `invalid-request` if there is no such link. */
  set(link: BreakLink, state: LinkState): void
  close(): Promise<void>
}

const EFFECTS: Readonly<Record<LinkState, Effect | undefined>> = {
  whole: undefined,
  slow: { type: 'delay', ms: BREAK_SLOW_MS },
  cut: { type: 'cut' },
}

export async function openLinks(servers: readonly LinkedServer[]): Promise<Links> {
  const links = servers.flatMap(({ name }, i) =>
    servers.slice(i + 1).map((other) => ({ between: [name, other.name] as BreakLink, state: 'whole' as LinkState })),
  )
  /** Each server dials the others, so a link has two proxies: `S1 S2` is the one through which S1 dials S2. */
  const proxies = new Map<string, Proxy>()
  for (const { name: from } of servers)
    for (const { name: to, address } of servers)
      if (from !== to) proxies.set(`${from} ${to}`, await openProxy(Number(address.split(':').at(-1))))
  return {
    get all() {
      return links.map((link) => ({ ...link }))
    },
    optionOf(name) {
      const others = servers.filter((server) => server.name !== name)
      return `--dial=${others.map((to) => `${to.name}=127.0.0.1:${proxies.get(`${name} ${to.name}`)?.port}`).join(',')}`
    },
    set([a, b], state) {
      const found = links.find(({ between }) => between.includes(a) && between.includes(b) && a !== b)
      if (found === undefined) return refuse('invalid-request', `there is no link between ${a} and ${b}`)
      found.state = state
      for (const key of [`${a} ${b}`, `${b} ${a}`]) proxies.get(key)?.set(EFFECTS[state])
      return undefined
    },
    async close() {
      await Promise.all(Array.from(proxies.values(), async (proxy) => proxy.close()))
    },
  }
}
