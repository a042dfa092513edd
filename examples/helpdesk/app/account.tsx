'use client'
import { createAuthClient } from 'better-auth/react'
import { useActionState, type ReactNode } from 'react'

const { signIn, signOut, signUp } = createAuthClient()

/** Resolves with the problem, if any. */
async function enter(_problem: string, form: FormData): Promise<string> {
  const [email, password] = [form.get('email'), form.get('password')]
  if (typeof email !== 'string' || typeof password !== 'string') return 'Enter your email address and password.'
  const { error } = await (form.has('isNew')
    ? signUp.email({ name: email, email, password })
    : signIn.email({ email, password }))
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
  return (
    <button type="button" title={name} onClick={async () => signOut().then(() => location.assign('/log-in'))}>
      Log out
    </button>
  )
}
