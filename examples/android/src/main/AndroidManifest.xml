<manifest xmlns:android="http://schemas.android.com/apk/res/android">
    <!-- Lets the refresh job survive a reboot. -->
    <uses-permission android:name="android.permission.RECEIVE_BOOT_COMPLETED" />
    <application android:label="dtt chat" android:theme="@android:style/Theme.DeviceDefault.NoActionBar">
        <activity android:name=".ChatActivity" android:exported="true" android:windowSoftInputMode="adjustResize">
            <intent-filter>
                <action android:name="android.intent.action.MAIN" />
                <category android:name="android.intent.category.LAUNCHER" />
            </intent-filter>
        </activity>
        <service android:name=".RefreshJob" android:exported="false" android:permission="android.permission.BIND_JOB_SERVICE" />
    </application>
</manifest>
