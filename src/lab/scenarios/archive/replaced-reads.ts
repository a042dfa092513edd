/** Checks that a server which has been replaced, and does not know it, shows its old state to no linearizable read. */
import { connectClient, withLocalServer, type Client } from '../../../client/index.ts'
import { invariant, SkeinError } from '../../../platform/base/index.ts'
import { simulateLocalStores } from '../../local-reads.ts'
import { Halt } from './application.ts'
import type { Site, SiteMachine } from './site.ts'

const SESSION = 'sessions/revoked'
const TIMEOUT_MS = 3_000
/** Often enough to keep the share of local reads open. */
const READ_EVERY_MS = 100

export type ReplacedReads = {
  /** Deletes the session on the successor. */
  readonly revokeAt: (successor: SiteMachine) => Promise<void>
  /** Ends the reads, and throws if one has found the session after its revocation. */
  readonly finish: () => Promise<void>
}

/** Stores a session on `old`, and keeps reading it there: over the network, and in its process. */
export async function readUntilReplaced(site: Site, old: SiteMachine): Promise<ReplacedReads> {
  const { simulation } = site
  const { address, process, running } = old
  invariant(running !== undefined, 'old-server-runs')
  const open = simulateLocalStores(process.world, running)
  const options = withLocalServer({ endpoints: [address], timeoutMs: TIMEOUT_MS }, { address, open })
  // The application's World, whose calls end even if the server's process does.
  const clients = {
    remote: site.connect(old, TIMEOUT_MS),
    local: connectClient(simulation.process('application').world, options),
  }
  await clients.remote.put(SESSION, 'valid', { timeoutMs: 60_000 })
  let phase: 'valid' | 'revoked' | 'over' = 'valid'
  let problem: string | undefined
  const read = async (kind: string, client: Client): Promise<void> => {
    const isRevoked = phase === 'revoked'
    const found = await client.get(SESSION).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
    })
    if (isRevoked && found !== undefined) problem ??= `a ${kind} read of ${process.name} has found a revoked session`
  }
  const isOver = (): boolean => phase === 'over'
  const reads: Promise<void>[] = []
  const reading = (async () => {
    for (; !isOver(); await simulation.sleep(READ_EVERY_MS))
      for (const [kind, client] of Object.entries(clients)) reads.push(read(kind, client))
  })()
  await simulation.sleep(20 * READ_EVERY_MS)
  return {
    async revokeAt(successor) {
      const client = site.connect(successor, 60_000)
      await client.delete(SESSION).finally(() => client.close())
      phase = 'revoked'
    },
    async finish() {
      const condition = old.running?.condition()
      if (condition !== undefined && condition.unready === undefined) problem ??= `${process.name} is ready`
      phase = 'over'
      await reading
      await Promise.all(reads)
      for (const client of Object.values(clients)) client.close()
      if (problem !== undefined) throw new Halt(`replaced-reads: ${problem}`)
    },
  }
}
