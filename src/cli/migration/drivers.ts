/**
 * Connects to Redis with `ioredis` and to PostgreSQL with `pg`. Both are optional peer dependencies, loaded on use.
 * Neither connection reconnects: a migration fails, and can be run again.
 */
import { failure, messageOf, SkeinError } from '../../platform/base/index.ts'
import type { RedisConnection, RedisReply, SqlConnection } from '../../ops/migration/index.ts'
import { RemoteError } from '../../ops/migration/index.ts'
import { refuse, usage } from '../exit.ts'

export type OpenRedis = RedisConnection & { close(): void }
export type OpenPostgresql = SqlConnection & {
  /** Aborted if the connection to PostgreSQL is lost. The abort reason is the error to throw. */
  readonly lost: AbortSignal
  close(): Promise<void>
}

const TIMEOUT_MS = 60_000

/** Imports an optional driver package. If it is not installed, rejects with `not-found` and an `npm install` hint. */
export async function loadDriver<T>(name: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load()
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND'
    if (!isMissing) throw error
    return refuse(
      'not-found',
      `this command needs the package ${name}, which is not installed`,
      `Install it beside skein: npm install ${name}`,
    )
  }
}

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
  const databases = new Set([pathname.slice(1), ...searchParams.getAll('db')].filter((one) => one !== ''))
  if (databases.size > 1 || [...databases].some((one) => !/^\d+$/.test(one)))
    usage('the database in the URL of Redis must be one number, as in redis://HOST:6379/3')
  if (searchParams.has('keyPrefix')) usage('the URL of Redis must not have a keyPrefix: make it part of the prefix')
}

export async function connectRedis(url: string): Promise<OpenRedis> {
  checkRedisUrl(url)
  const { Redis } = await loadDriver('ioredis', () => import('ioredis'))
  const redis = new Redis(url, {
    lazyConnect: true,
    protocol: 2,
    retryStrategy: null,
    enableReadyCheck: false,
    commandTimeout: TIMEOUT_MS,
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
    await (db === 0 ? redis.ping() : redis.select(db))
  } catch (error) {
    redis.disconnect()
    const reason = cause ?? error
    const hint = 'Check the URL. For TLS with a private CA, set NODE_EXTRA_CA_CERTS.'
    refuse(
      isReply(reason) ? 'invalid-request' : 'unreachable',
      `cannot use Redis at ${address}: ${messageOf(reason)}`,
      hint,
    )
  }
  return {
    address,
    async call(command, ...args) {
      try {
        const words = args.map((arg) => (arg instanceof Uint8Array ? Buffer.from(arg) : arg))
        return (await redis.callBuffer(command, words)) as RedisReply
      } catch (error) {
        if (isReply(error)) throw new RemoteError(error.message.split(' ', 1)[0] ?? '', error.message)
        return refuse(
          'connection-lost',
          `lost the connection to Redis at ${address}: ${messageOf(cause ?? error)}`,
          'Run the command again.',
        )
      }
    },
    close: () => redis.disconnect(),
  }
}

export async function connectPostgresql(url: string | undefined): Promise<OpenPostgresql> {
  const { default: pg } = await loadDriver('pg', () => import('pg'))
  const lost = new AbortController()
  const lostBy = (error: unknown): SkeinError =>
    new SkeinError({
      ...failure('connection-lost', `lost the connection to PostgreSQL: ${messageOf(error)}`),
      hint: 'Run the command again.',
    })
  let client: InstanceType<typeof pg.Client>
  try {
    client = new pg.Client({ connectionString: url, connectionTimeoutMillis: TIMEOUT_MS, keepAlive: true })
    client.on('error', (error) => lost.abort(lostBy(error)))
    await client.connect()
  } catch (error) {
    refuse(
      error instanceof pg.DatabaseError ? 'invalid-request' : 'unreachable',
      `cannot use PostgreSQL: ${messageOf(error)}`,
      'Check the URL.',
    )
  }
  return {
    lost: lost.signal,
    async query(statement, values) {
      try {
        return (await client.query(statement, values)).rows
      } catch (error) {
        throw error instanceof pg.DatabaseError ? new RemoteError(error.code ?? '', error.message) : lostBy(error)
      }
    },
    close: () => client.end(),
  }
}
