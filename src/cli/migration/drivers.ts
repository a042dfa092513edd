/**
 * Connects to Redis with `ioredis` and to PostgreSQL with `pg`. Both are optional peer dependencies, loaded on use.
 * Neither connection reconnects: a migration fails, and can be run again.
 */
import { isIP } from 'node:net'
import { failure, messageOf, SkeinError } from '../../platform/base/index.ts'
import { RemoteError, type RedisConnection, type RedisReply, type SqlConnection } from '../../ops/migration/index.ts'
import { refuse, usage } from '../exit.ts'
import { loadDriver } from './load-driver.ts'
import { cleanPostgresqlVariables, postgresqlTlsOf } from './postgresql-settings.ts'
import { postgresqlHint, redisHint } from './remote-hints.ts'

export type OpenRedis = RedisConnection & { close(): void }
export type OpenPostgresql = SqlConnection & {
  /** Aborted if the connection to PostgreSQL is lost. The abort reason is the error to throw. */
  readonly lost: AbortSignal
  close(): Promise<void>
}

const TIMEOUT_MS = 60_000
/** Servers, poolers and load balancers close idle connections, some after a few seconds. */
const HEARTBEAT_MS = 1_000
const TCP_KEEPALIVE_MS = 30_000

/**
 * Rejects Redis URLs that ioredis would misread as another server or database. Errors omit the URL: it may hold a
 * password.
 */
function checkRedisUrl(url: string): void {
  if (url.startsWith('/')) return
  const withScheme = url.includes('://') ? url : `redis://${url}`
  if (!/^rediss?:\/\//.test(withScheme) || !URL.canParse(withScheme))
    usage('the URL of Redis is not like redis://USER:PASSWORD@HOST:PORT/DATABASE; percent-encode special characters')
  const { hostname, pathname, searchParams, hash } = new URL(withScheme)
  if (hostname === '' || hash !== '')
    usage('the URL of Redis needs a host; percent-encode special characters in a password')
  const databases = new Set([pathname.slice(1), ...searchParams.getAll('db')].filter((database) => database !== ''))
  if (databases.size > 1 || [...databases].some((database) => !/^\d+$/.test(database)))
    usage('the database in the URL of Redis must be one number, as in redis://HOST:6379/3')
  if (searchParams.has('keyPrefix')) usage('the URL of Redis must not have a keyPrefix: make it part of the prefix')
}

/** Node.js sends no server name (SNI) unless it is given one, and the proxies of hosted servers route by it. */
function tlsOf(url: string): { readonly tls?: { readonly servername: string } } {
  if (!url.startsWith('rediss://')) return {}
  const { hostname } = new URL(url)
  const isAddress = hostname.startsWith('[') || isIP(hostname) !== 0
  return isAddress ? {} : { tls: { servername: hostname } }
}

type Heartbeat = { readonly during: <T>(request: Promise<T>) => Promise<T>; readonly stop: () => void }

/** Calls `beat` whenever no request has been in flight for a while. Its errors show in the next request. */
function startHeartbeat(beat: () => Promise<unknown>): Heartbeat {
  let inFlight = 0
  const during: Heartbeat['during'] = async (request) => {
    inFlight++
    try {
      return await request
    } finally {
      if (--inFlight === 0) timer.refresh()
    }
  }
  const timer = setInterval(() => {
    if (inFlight === 0) during(beat()).catch(() => undefined)
  }, HEARTBEAT_MS).unref()
  return { during, stop: () => clearInterval(timer) }
}

export async function connectRedis(url: string): Promise<OpenRedis> {
  checkRedisUrl(url)
  const Redis = await loadDriver({
    name: 'ioredis',
    // Version 4 ignores the user in a URL.
    oldest: [5, 0],
    load: async () => (await import('ioredis')).default as unknown as typeof import('ioredis').Redis,
    isUsable: (exported) => typeof exported === 'function',
  })
  const redis = new Redis(url, {
    lazyConnect: true,
    protocol: 2,
    retryStrategy: null,
    enableReadyCheck: false,
    commandTimeout: TIMEOUT_MS,
    // Some private networks have only IPv6, and older versions of ioredis look up only IPv4.
    family: 0,
    ...tlsOf(url),
  })
  const { host, port, path, db = 0 } = redis.options
  const address = `${path ?? `${host}:${port}`}/${db}`
  // ioredis rejects commands with only "Connection is closed", so keep the real cause from its `error` event.
  let cause: unknown
  redis.on('error', (error) => (cause ??= error))
  const isReply = (error: unknown): error is Error => error instanceof Error && error.name === 'ReplyError'
  try {
    await redis.connect()
    // Run SELECT explicitly: if the SELECT that ioredis sends on connecting fails, it silently continues in database 0.
    if (db !== 0) await redis.select(db)
    // A denied PING has shown all that it is for: the server answers, and accepts the credentials.
    else await redis.ping().catch((error: unknown) => messageOf(error).startsWith('NOPERM') || Promise.reject(error))
    // After a rejected AUTH, ioredis 5 goes on as the default user, and only emits the error.
    if (cause !== undefined) throw cause
  } catch (error) {
    redis.disconnect()
    const reason = cause ?? error
    const unreachable = url.startsWith('rediss://')
      ? 'Check the URL. A server without TLS takes redis://. For a private CA, set NODE_EXTRA_CA_CERTS.'
      : 'Check the URL. A server that needs TLS takes rediss://.'
    const hint = redisHint(reason) ?? (isReply(reason) ? 'Check the URL.' : unreachable)
    refuse(
      isReply(reason) ? 'invalid-request' : 'unreachable',
      `cannot use Redis at ${address}: ${messageOf(reason)}`,
      hint,
    )
  }
  const heartbeat = startHeartbeat(() => redis.ping())
  return {
    address,
    async call(command, ...args) {
      try {
        const words = args.map((arg) => (arg instanceof Uint8Array ? Buffer.from(arg) : arg))
        return (await heartbeat.during(redis.callBuffer(command, words))) as RedisReply
      } catch (error) {
        if (isReply(error)) throw new RemoteError(error.message.split(' ', 1)[0] ?? '', error.message)
        return refuse(
          'connection-lost',
          `lost the connection to Redis at ${address}: ${messageOf(cause ?? error)}`,
          'Run the command again.',
        )
      }
    },
    close() {
      heartbeat.stop()
      redis.disconnect()
    },
  }
}

export async function connectPostgresql(urlOption: string | undefined): Promise<OpenPostgresql> {
  cleanPostgresqlVariables()
  const { url, pems } = postgresqlTlsOf(urlOption)
  const pg = await loadDriver({
    name: 'pg',
    oldest: [8, 6],
    load: async () => (await import('pg')).default,
    isUsable: (exported) => typeof exported?.Client === 'function' && typeof exported.DatabaseError === 'function',
  })
  const lost = new AbortController()
  const lostBy = (error: unknown): SkeinError =>
    new SkeinError({
      ...failure('connection-lost', `lost the connection to PostgreSQL: ${messageOf(error)}`),
      hint: 'Run the command again.',
    })
  let client: InstanceType<typeof pg.Client>
  try {
    client = new pg.Client({
      connectionString: url,
      connectionTimeoutMillis: TIMEOUT_MS,
      keepAlive: true,
      keepAliveInitialDelayMillis: TCP_KEEPALIVE_MS,
      fallback_application_name: 'skein export',
    })
    // pg has read the files as they are, and OpenSSL ignores a CA that is not clean PEM.
    if (typeof client.ssl === 'object') Object.assign(client.ssl, pems)
    client.on('error', (error) => lost.abort(lostBy(error)))
    await client.connect()
  } catch (error) {
    refuse(
      error instanceof pg.DatabaseError ? 'invalid-request' : 'unreachable',
      `cannot use PostgreSQL: ${messageOf(error)}`,
      postgresqlHint(error) ?? 'Check the URL.',
    )
  }
  // pg does not want a query while another runs. An empty one takes no snapshot, and is valid in a failed transaction.
  let beating: Promise<unknown> | undefined
  const heartbeat = startHeartbeat(() => (beating = client.query('').catch(() => undefined)))
  return {
    lost: lost.signal,
    processId: client.processID,
    async query(statement, values) {
      try {
        await beating
        return (await heartbeat.during(client.query(statement, values))).rows
      } catch (error) {
        if (error instanceof pg.DatabaseError) throw new RemoteError(error.code ?? '', error.message)
        // A server that closes the connection has said why before, between two statements.
        throw lost.signal.aborted ? lost.signal.reason : lostBy(error)
      }
    },
    close() {
      heartbeat.stop()
      return client.end()
    },
  }
}
