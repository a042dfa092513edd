/** What a migration needs from its caller: connections to the other stores, a clock, and somewhere to report. */

/** A RESP2 reply. Strings are bytes, because Redis does not require UTF-8. */
export type RedisReply = Uint8Array | number | null | readonly RedisReply[]

export interface RedisConnection {
  /** Host, port and database, without credentials. */
  readonly address: string
  /** Concurrent calls are pipelined in order. Rejects with RemoteError for an error reply. */
  call(command: string, ...args: readonly (string | number | Uint8Array)[]): Promise<RedisReply>
}

export interface SqlConnection {
  /** Resolves with the rows. Rejects with RemoteError if the server rejects the statement. */
  query(statement: string, values?: readonly unknown[]): Promise<readonly Readonly<Record<string, unknown>>[]>
}

/** The other store rejected a command. The connection is still usable. */
export class RemoteError extends Error {
  /** PostgreSQL's SQLSTATE, or the first word of an error reply of Redis. */
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

export interface MigrationClock {
  now(): Date
  sleep(ms: number): Promise<void>
}

export interface Reporter {
  /** A job or a key was not transferred, or not unchanged. The migration is incomplete. */
  problem(item: string, reason: string): void
  /** Something that the operator should know, although the migration is complete. */
  notice(message: string): void
}
