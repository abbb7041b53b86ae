package org.example.team

import android.app.Application
import dtt.AndroidLifecycle
import dtt.NodeConfig
import java.io.File
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.SupervisorJob

/** Holds the process's one [Team], for the activity and the job. It starts no node, since each process of an app has an application. */
open class TeamApp : Application() {
    /** For calls that must outlive an activity, such as a join while the phone is rotated. */
    val scope = CoroutineScope(SupervisorJob() + Dispatchers.IO)

    val team: Team by lazy { Team(File(noBackupFilesDir, "team"), vault(), config()) { node -> AndroidLifecycle.follow(node) } }

    protected open fun vault(): Vault = KeystoreVault(File(noBackupFilesDir, "identity"))

    protected open fun config(): NodeConfig = NodeConfig(light = true)
}
