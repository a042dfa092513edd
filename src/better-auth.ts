/** The `skein/better-auth` entry point: a database adapter for better-auth. It loads the client only. Experimental. */
import { getBetterAuthVersion, getCurrentAuthContext } from '@better-auth/core/context'
import type { BetterAuthOptions } from 'better-auth'
import { createAdapterFactory, type DBAdapter } from 'better-auth/adapters'
import { createAdapter, savepointOf, shareTransaction, Tables, type AdapterHost } from './client/better-auth/index.ts'
import type { Client } from './client/index.ts'
import { compareVersions, refuse, unknownOption } from './platform/base/index.ts'
import { asyncContext } from './platform/world/node/index.ts'

/** The options of `skeinAdapter`. */
export type SkeinAdapterOptions = {
  /** The prefix of all keys. A row's key is this, its table, a slash and its id. Default: `auth/`. */
  readonly prefix?: string
  /** Called when no index serves a query, which may then read its whole table. Default: nothing is called. */
  readonly onScan?: (table: string, fields: readonly string[]) => void
}

/** Older releases run their `after` hooks again with a transaction. */
const OLDEST_VERSION = '1.7.30'

const CAPABILITIES = {
  adapterId: 'skein',
  adapterName: 'Skein',
  supportsArrays: true,
  supportsBooleans: true,
  supportsJSON: true,
  supportsNumericIds: true,
  // ISO strings sort by time.
  supportsDates: false,
} as const

/**
 * Makes better-auth keep its users and sessions in a strong space. It needs no migration.
 *
 * ```ts
 * const auth = betterAuth({ database: skeinAdapter(client), emailAndPassword: { enabled: true } })
 * ```
 */
export function skeinAdapter(
  client: Client,
  given: SkeinAdapterOptions = {},
): (options: BetterAuthOptions) => DBAdapter {
  const problem = unknownOption('skeinAdapter', given, ['prefix', 'onScan'])
  if (problem !== undefined) refuse('invalid-request', problem)
  if (typeof client?.transact !== 'function')
    refuse('invalid-request', 'skeinAdapter takes a client, such as skein.client')
  const version = getBetterAuthVersion()
  if (compareVersions(version, OLDEST_VERSION) < 0)
    refuse('invalid-request', `skeinAdapter needs better-auth ${OLDEST_VERSION} or newer, not ${version}`)
  const { prefix = 'auth/', onScan } = given
  if (typeof prefix !== 'string' || (onScan !== undefined && typeof onScan !== 'function'))
    refuse('invalid-request', 'the prefix of skeinAdapter must be a string, and onScan a function')

  return (options) => {
    // A transaction runs again after a conflict, and cannot take back what it has stored elsewhere.
    if (options.secondaryStorage !== undefined && options.session?.storeSessionInDatabase !== true)
      refuse(
        'invalid-request',
        'with secondaryStorage, a sign-up that conflicts would leave a session of a user who does not exist',
        'Remove secondaryStorage, since Skein stores the sessions. Or set session: { storeSessionInDatabase: true }.',
      )
    const hasSerialIds = options.advanced?.database?.generateId === 'serial'
    let tables: Tables | undefined
    const adapterOn = (transact: AdapterHost['transact']): DBAdapter =>
      createAdapterFactory({
        config: {
          ...CAPABILITIES,
          async transaction(body) {
            // The application's hooks run in `body`, but have no `tx`. So the client must not refuse their own calls.
            const outside = asyncContext.capture()
            const discardEarlierRun = savepointOf(await getCurrentAuthContext().catch(() => undefined))
            return transact(async (tx) => {
              discardEarlierRun()
              return outside(async () => shareTransaction(tx, async (shared) => body(adapterOn(shared))))
            })
          },
        },
        adapter({ schema, getDefaultModelName }) {
          tables ??= new Tables(client, prefix, schema)
          return createAdapter({ tables, transact, modelKeyOf: getDefaultModelName, hasSerialIds, onScan })
        },
      })(options)
    return adapterOn(async (body) => client.transact(body))
  }
}
