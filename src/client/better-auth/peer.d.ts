/**
 * What `src/better-auth.ts` uses of better-auth, which is too large for every checkout. The package's declarations import
 * the real types, and `test/compatibility/better-auth/` checks an application against those.
 */
declare module 'better-auth' {
  export type BetterAuthOptions = {
    readonly advanced?: { readonly database?: { readonly generateId?: unknown } }
    readonly secondaryStorage?: unknown
    readonly session?: { readonly storeSessionInDatabase?: boolean }
  }
}

declare module '@better-auth/core/context' {
  export function getBetterAuthVersion(): string
  /** Rejects outside an endpoint. */
  export function getCurrentAuthContext(): Promise<import('./shared-transaction.ts').AuthEndpoint>
}

declare module 'better-auth/adapters' {
  export type DBAdapter = { readonly id: string }

  export function createAdapterFactory(parts: {
    readonly config: {
      readonly adapterId: string
      readonly transaction: <R>(body: (adapter: DBAdapter) => Promise<R>) => Promise<R>
    }
    readonly adapter: (context: {
      readonly schema: import('./tables.ts').AuthSchema
      readonly getDefaultModelName: (model: string) => string
    }) => import('./adapter.ts').StorageAdapter
  }): (options: import('better-auth').BetterAuthOptions) => DBAdapter
}
