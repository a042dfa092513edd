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

function wordsOf(why: unknown): { readonly message: string; readonly hint?: string } {
  if (why instanceof SkeinError) return { message: capitalize(why.message), hint: why.hint }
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
