/**
 * Short-lived clients, which show what a server keeps for each connection, login, watch or session. Each leaves a session
 * in the data, so the soak first fills the table of sessions: from then on a new one evicts one of its own size.
 */
import { APPLICATION_USER } from '../../../src/lab/scenarios/mixed/users.ts'
import { MAX_SESSIONS } from '../../../src/replication/replica/proposals/sessions.ts'
import { retry, type SoakCluster } from './cluster.ts'
import { clearScopes, dump } from './strong-workloads.ts'
import type { SoakWorkload } from './windows.ts'

const CONCURRENCY = 50

/** Call it before authentication is enabled, which would cost a password hash for each session. */
export async function fillSessions(cluster: SoakCluster): Promise<void> {
  const fill = async (_: unknown, lane: number): Promise<void> => {
    for (let n = lane; n < MAX_SESSIONS; n += CONCURRENCY) {
      await using client = cluster.connect(undefined, lane % cluster.endpoints.length)
      await retry(async () => client.put('sessions', ''))
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, fill))
}

export const CLIENT_CHURN: SoakWorkload = {
  name: 'churn',
  clients: 2,
  pauseMs: 2_000,
  open(context) {
    const { soak, scope } = context
    const acknowledged: string[] = []
    return {
      async act({ id }) {
        await using client = soak.cluster.connect(APPLICATION_USER)
        // The client exits with its watch open, as a crashed one would.
        client.watch({ key: scope + id })
        await client.put(scope + id, '')
        acknowledged.push(scope + id)
      },
      async check() {
        const found = await Promise.all(acknowledged.map(async (key) => context.client.get(key)))
        return acknowledged.filter((_, i) => found[i] === undefined).map((key) => `lost: ${key} was acknowledged`)
      },
      history: () => dump(acknowledged),
      clear: async () => clearScopes(context),
    }
  },
}
