/** Types for the parts of the `pg` package that `skein export postgresql` uses. `pg` ships no types. */
declare module 'pg' {
  class Client {
    constructor(options: {
      readonly connectionString: string | undefined
      readonly connectionTimeoutMillis?: number
      readonly keepAlive?: boolean
      readonly keepAliveInitialDelayMillis?: number
      readonly fallback_application_name?: string
    })
    /** From the server's BackendKeyData message. */
    readonly processID: number
    /** The options that `connect` passes to `tls.connect`. */
    readonly ssl: boolean | object
    connect(): Promise<void>
    on(event: 'error', listener: (error: Error) => void): void
    query(
      statement: string | { readonly name: string; readonly text: string; readonly values: readonly unknown[] },
      values?: readonly unknown[],
    ): Promise<{ readonly rows: readonly Readonly<Record<string, unknown>>[] }>
    end(): Promise<void>
  }
  class DatabaseError extends Error {
    /** PostgreSQL's five-character SQLSTATE error code. */
    readonly code: string | undefined
  }
  const pg: { readonly Client: typeof Client; readonly DatabaseError: typeof DatabaseError }
  export default pg
}
