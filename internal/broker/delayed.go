package broker

// mayReleaseDelayed implements router.Gate. A restore loads delayed messages before their subscribers are complete.
func (b *Broker) mayReleaseDelayed() (isOpen, allowNetsplit bool) {
	isOpen, allowNetsplit = b.sessions.HandlesPublishes()
	isServing := b.runState.isOpen.Load() && b.cluster.Failover.Phase().ServesClients()
	return isOpen && isServing && b.meta.UnfinishedRestore() == 0 && !b.meta.Stage().HasGivenUpView(), allowNetsplit
}
