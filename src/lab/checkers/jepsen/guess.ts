/** Guesses a history's format and model from its first bytes. */
import { type Edn, nameOf } from './edn.ts'
import type { ModelName } from './validate-responses.ts'
import { type Format, isTransaction } from './events.ts'
import { isJson } from './json-events.ts'
import { hasLoggedOperation } from './log-events.ts'
import { readEvents } from './read-events.ts'
import { HistoryParseError } from './parse-error.ts'

/** Operation names that identify a history's model, because no other model has them. */
const WORDS: Readonly<Record<string, ModelName>> = {
  acquire: 'lock',
  release: 'lock',
  campaign: 'election',
  observe: 'election',
  resign: 'election',
  grant: 'lease',
  renew: 'lease',
  revoke: 'lease',
  look: 'lease',
  watch: 'watch',
  next: 'watch',
  get: 'kv',
  put: 'kv',
  append: 'kv',
}

/** Guesses the file format from a prefix of the history, which may be truncated anywhere. */
export function guessFormat(text: string): Format {
  if (isJson(text)) return 'skein'
  // A Jepsen log begins with words or numbers, and EDN with a bracket or a comment.
  return !/^\s*[[({#;]/.test(text) && (IS_LOG.test(text) || hasLoggedOperation(text)) ? 'jepsen-log' : 'edn'
}

/** Guesses the model to check against from a prefix of the history, which may be truncated anywhere. */
export function guessModel(text: string, format: Format): ModelName {
  const seen = { transactions: 0, others: 0 }
  try {
    for (const { f, value } of readEvents([text], format)) {
      if (f === 'txn' || isTransaction(value)) {
        if (stepsOf(value).length > 0) return stepsOf(value).includes('append') ? 'append' : 'rw-register'
        seen.transactions++
        continue
      }
      seen.others++
      const model = Object.hasOwn(WORDS, f) ? WORDS[f] : undefined
      if (model !== undefined) return model
    }
  } catch (thrown) {
    // The history's prefix may end mid-event. `checkHistory` reports real parse errors later.
    if (!(thrown instanceof HistoryParseError)) throw thrown
  }
  return seen.transactions > 0 && seen.others === 0 ? 'rw-register' : 'cas-register'
}

/** A line of Jepsen's log. The first operation may come late, because Jepsen first logs how it sets up the test. */
const IS_LOG = /^\s*(?:INFO|WARN|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3})\S*\s/

/**
 * The types (`append` or `w`) of a transaction's writes. A read-only transaction fits both list-append and rw-register.
 */
function stepsOf(value: Edn): readonly string[] {
  const items = 'items' in value ? value.items : []
  return items
    .map((step) => nameOf('items' in step ? step.items[0] : undefined) ?? '')
    .filter((name) => name === 'append' || name === 'w')
}
