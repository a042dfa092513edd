/** A bound factory discards connections to Redis, and with them the database, which is a part of a queue's name there. */
import { Cache } from './session.ts'

type RedisOptions = {
  readonly url?: string
  readonly host?: string
  readonly port?: number | string
  readonly path?: string
  /** The master's name, with `sentinels`. */
  readonly name?: string
  readonly sentinels?: unknown
  readonly db?: number | string
  /** These two are node-redis's. */
  readonly database?: number
  readonly socket?: RedisOptions
}
/** Options, a client, or a client of Redis Cluster. */
type RedisConnection = RedisOptions & {
  readonly options?: RedisOptions
  readonly startupNodes?: readonly (RedisOptions | string)[]
}
type QueueOptions = { readonly connection?: unknown; readonly prefix?: string | undefined }

/** The result has no credentials, because it is logged. */
function databaseOf(connection: RedisConnection): { readonly server: string; readonly db: number } {
  const given = connection.startupNodes?.[0] ?? connection.options ?? connection
  const options: RedisOptions = typeof given === 'string' ? { url: given } : { ...given, ...given.socket }
  const url = options.url !== undefined && URL.canParse(options.url) ? new URL(options.url) : undefined
  const host = url?.hostname || options.host || 'localhost'
  const address = `${host === '127.0.0.1' ? 'localhost' : host}:${url?.port || options.port || 6379}`
  const db = url?.pathname.slice(1) || url?.searchParams.get('db') || options.db || options.database
  return { server: (options.sentinels ? options.name : options.path) ?? address, db: Number(db) || 0 }
}

/** Returns a function that takes each queue of a factory, and warns if Skein may merge it with another. */
export function createMergeCheck(warn: (message: string) => void): (name: string, options: QueueOptions) => void {
  const firstDatabases = new Cache<string>()
  const warned = new Cache<true>()
  const warnOnce = (problem: string): void => {
    if (!warned.has(problem)) warn(`${problem}. Give each database its own BullMQ prefix.`)
    warned.set(problem, true)
  }
  return (name, { connection, prefix = 'bull' }) => {
    if (typeof connection !== 'object' || connection === null || Object.keys(connection).length === 0) return
    const { server, db } = databaseOf(connection)
    const [queue, database] = [`${prefix}:${name}`, `${server}/${db}`]
    const first = firstDatabases.get(queue) ?? database
    firstDatabases.set(queue, first)
    // A `FlowProducer` has no name.
    if (first !== database)
      warnOnce(`the Redis databases ${first} and ${database} share the queue ${prefix}:${name || '*'} on Skein`)
    // The other databases may be those of other processes.
    else if (db !== 0 && prefix === 'bull')
      warnOnce(`Skein ignores Redis's db ${db}, so queues of one name in different databases become one queue`)
  }
}
