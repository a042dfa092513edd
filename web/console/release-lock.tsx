/**
 * Force-releases a lock by revoking its holder's lease. That deletes all keys of the lease, so the confirmation lists
 * them, and the action aborts if they have changed since.
 */
import type { JSX } from 'preact'
import { equalBytes } from '../../src/platform/base/index.ts'
import type { AdminClient, Contender } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { escapeBytes } from './escape.ts'
import { useClient, usePage } from './page.tsx'
import { READ_MS } from './stale-reads.ts'
import { count } from './units.ts'

const LISTED = 20

type Props = { readonly name: Uint8Array; readonly held: Contender; readonly onDone: () => void }

export function ReleaseLock({ name, held, onDone }: Props): JSX.Element {
  const { ask, route } = usePage()
  const client = useClient()
  const { key, lease } = held
  const run = async (): Promise<void> => {
    const before = await readLeaseKeys(client, held)
    if (before === undefined) return onDone()
    const others = before.filter((one) => !equalBytes(one, key))
    const isAgreed = await ask({
      title: `Force-release ${escapeBytes(name)}?`,
      action: 'Release lock',
      count: before.length,
      name: escapeBytes(name),
      detail: (
        <>
          <p>The next waiter acquires it at once, even if the current holder is still working.</p>
          {others.length > 0 && <p>This also deletes {count(others.length, 'other key')} of the same lease:</p>}
          <ul>
            {others.slice(0, LISTED).map((one) => (
              <li key={one.join()}>
                <bdi>{escapeBytes(one)}</bdi>
              </li>
            ))}
            {others.length > LISTED && <li>and {others.length - LISTED} more</li>}
          </ul>
          <Command words={['lease', 'revoke', BigInt.asUintN(64, lease).toString(16)]} space={route.space} />
        </>
      ),
    })
    if (!isAgreed) return
    const now = await readLeaseKeys(client, held)
    if (now !== undefined) {
      if (now.join('\n') !== before.join('\n'))
        throw new Error('The keys of this lease have changed since you were asked, so nothing was done. Try again.')
      await client.revokeLease(lease, { timeoutMs: READ_MS })
    }
    onDone()
  }
  return (
    <Action does="release a lock" at={key} class="quiet" run={run}>
      Release
    </Action>
  )
}

/** Returns the keys attached to the holder's lease, or undefined if it no longer holds the lock. */
async function readLeaseKeys(
  client: AdminClient,
  { key, lease, token }: Contender,
): Promise<readonly Uint8Array[] | undefined> {
  const options = { timeoutMs: READ_MS }
  const [{ kvs }, times] = await Promise.all([
    client.range({ key, keysOnly: true }, options),
    client.leaseTimeToLive(lease, { ...options, keys: true }),
  ])
  return kvs[0]?.createRevision === token ? times?.keys : undefined
}
