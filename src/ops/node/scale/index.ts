/**
 * The hooks of `skein scale`. Start with `command-hook.ts`.
 *
 * Guarantees: (1) a write to Kubernetes is never stale; (2) a program that has lost its lock is killed.
 * Never: parses arguments.
 */
export { runCommand } from './command-hook.ts'
export { kubernetesHook, SERVICE_ACCOUNT } from './kubernetes-hook.ts'
