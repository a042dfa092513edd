'use client'
import { createAuthClient } from 'better-auth/react'
import { useActionState, useState, type ReactNode } from 'react'

const { signIn, signOut, signUp } = createAuthClient()

const UNREACHABLE = { error: { message: 'The server cannot be reached.', statusText: '' } }

/** Resolves with the problem, if any. */
async function enter(_problem: string, form: FormData): Promise<string> {
  const [email, password] = [form.get('email'), form.get('password')]
  if (typeof email !== 'string' || typeof password !== 'string') return 'Enter your email address and password.'
  const { error } = await (
    form.has('isNew') ? signUp.email({ name: email, email, password }) : signIn.email({ email, password })
  ).catch(() => UNREACHABLE)
  if (error === null) location.assign('/')
  return error === null ? '' : (error.message ?? error.statusText)
}

export function LogIn(): ReactNode {
  const [problem, action] = useActionState(enter, '')
  return (
    <form action={action}>
      <h1>Log in</h1>
      <label>
        Email <input name="email" type="email" autoComplete="username" required />
      </label>
      <label>
        Password <input name="password" type="password" autoComplete="current-password" required minLength={8} />
      </label>
      <button type="submit">Log in</button>{' '}
      <button type="submit" name="isNew" value="true">
        Sign up
      </button>
      <p role="alert">{problem}</p>
    </form>
  )
}

export function LogOut({ name }: { name: string }): ReactNode {
  const [isRefused, setRefused] = useState(false)
  async function leave(): Promise<void> {
    const { error } = await signOut().catch(() => UNREACHABLE)
    if (error === null) location.assign('/log-in')
    else setRefused(true)
  }
  return (
    <>
      <button type="button" title={name} onClick={() => void leave()}>
        Log out
      </button>
      {isRefused && <p role="alert">You are still logged in. Try again.</p>}
    </>
  )
}
