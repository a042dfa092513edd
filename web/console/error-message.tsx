/** Shows an error's message and hint. */
import type { JSX } from 'preact'
import { type FailureCode, PHRASE, SkeinError } from '../../src/platform/base/index.ts'
import { escapeLines } from './escape.ts'

export function ErrorMessage({ why }: { readonly why: unknown }): JSX.Element {
  const { message, hint } = wordsOf(why)
  return (
    <div class="problem" role="alert">
      <p>{escapeLines(message)}</p>
      {hint !== undefined && <p class="dim">{escapeLines(hint)}</p>}
    </div>
  )
}

const RETRY = 'Try again. The overview shows which servers respond.'
const CHECK_FIRST = 'If this was a change, it may have taken effect: look before you repeat it.'

const OPERATOR_HINTS: Readonly<Partial<Record<FailureCode, string>>> = {
  'permission-denied': 'Log in as a user who has this permission, or ask root to grant it.',
  unreachable: RETRY,
  'no-leader': RETRY,
  'connection-lost': RETRY,
  'timed-out': CHECK_FIRST,
  'outcome-unknown': CHECK_FIRST,
}

/** The library's hints are for programs. One that names a call or an option is of no use on this page. */
function hintOf({ code, hint }: SkeinError): string | undefined {
  const namesCode = /`|\w\(|[a-z][A-Z]|\bAPI\b/.test(hint.replaceAll(/`skein [^`]*`/g, ''))
  return OPERATOR_HINTS[code] ?? (namesCode ? undefined : hint)
}

function wordsOf(why: unknown): { readonly message: string; readonly hint?: string | undefined } {
  if (why instanceof SkeinError) return { message: capitalize(why.message), hint: hintOf(why) }
  return { message: capitalize(why instanceof Error ? why.message : String(why)) }
}

function capitalize(text: string): string {
  const begun = text.slice(0, 1).toUpperCase() + text.slice(1)
  return /[.!?]$/.test(begun) ? begun : `${begun}.`
}

export function needsLogin(why: unknown): boolean {
  return why instanceof SkeinError && why.code === 'authentication-failed' && !why.message.includes(PHRASE.ownerOnly)
}

const LOST: readonly FailureCode[] = ['unreachable', 'connection-lost', 'timed-out']

/** True for connectivity errors, where failing over to another server may help. */
export function isConnectivityError(why: unknown): boolean {
  return why instanceof SkeinError && LOST.includes(why.code)
}
