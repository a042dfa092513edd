/**
 * client/better-auth: a database adapter for better-auth, built on views, indexes and transaction functions. It imports
 * nothing of better-auth: `src/better-auth.ts` passes it to that package's factory.
 *
 * Start with `adapter.ts`, then `plan.ts`. Guarantees: (1) each call is one serializable transaction, except that
 * `updateMany` and `deleteMany` commit in batches; (2) unique fields are enforced by their views; (3) a value in a
 * condition is only ever a value. Never: creates an index that the schema does not call for. Source: better-auth's guide
 * to database adapters, and the behaviour of its SQL adapters.
 */
export { createAdapter, type AdapterHost } from './adapter.ts'
export { savepointOf, shareTransaction } from './shared-transaction.ts'
export { Tables } from './tables.ts'
