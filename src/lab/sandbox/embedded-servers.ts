/** Gives `Skein.start` the World of its simulated process. `platform/world/node/sandbox.ts` is the other side. */
import type { Sandbox } from '../../platform/world/node/index.ts'
import { startServer } from '../../server/index.ts'
import type { Guest } from './guest.ts'
import type { Replacer } from './monkey-patch.ts'

export function hostEmbeddedServers({ put }: Replacer, inside: () => Guest | undefined): void {
  put(globalThis, 'skein.sandbox', (): Sandbox | undefined => {
    const world = inside()?.serverWorld
    return world && { world, startServer, adapt }
  })
}

/** A simulation has neither threads nor TLS, its network is private, and it must not touch a real archive. */
function adapt<Options extends object>(options: Options): Options {
  const {
    tls: _tls,
    peerTls: _peerTls,
    backup: _backup,
    client,
    ...rest
  } = options as Readonly<Record<string, unknown>>
  const plainClient = typeof client === 'object' && client !== null ? { ...client, tls: undefined } : client
  return { ...rest, client: plainClient, insecure: true, thread: false } as Options
}
